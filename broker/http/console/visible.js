// Characters that have no glyph, or that reorder the text around them, as escapes such as \u202e. Without this, two different
// names could look the same.

// Control and format characters, and blanks that look like a space. Line breaks, tabs and the parts of an emoji stay.
const HIDDEN = /(?![\t\n\r \u3000])[\p{Cc}\p{Cf}\p{Cs}\p{Z}\p{Default_Ignorable_Code_Point}\u2800]/gu;
const EMOJI_PART = /(?<=\p{Extended_Pictographic})\ufe0f|(?<=[\p{Extended_Pictographic}\p{Emoji_Modifier}]\ufe0f?)\u200d(?=\p{Extended_Pictographic})/uy;

function escaped(character) {
  const hex = character.codePointAt(0).toString(16);
  return hex.length > 4 ? `\\u{${hex}}` : `\\u${hex.padStart(4, "0")}`;
}

function isPartOfEmoji(text, index) {
  EMOJI_PART.lastIndex = index;
  return EMOJI_PART.test(text);
}

/** dom.js applies this to all text that it shows. */
export const visible = (text) => text.replace(HIDDEN, (character, index) => (isPartOfEmoji(text, index) ? character : escaped(character)));

/** For names: also escapes the white space that a browser would collapse. */
export const visibleName = (name) => visible(name).replace(/[\t\n\r\u3000]|^ | $|(?<= ) /g, escaped);
