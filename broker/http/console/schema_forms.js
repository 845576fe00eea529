// The forms that change the schema registry.

import { confirmByName } from "./actions.js";
import { dryRun, get, post, remove } from "./api.js";
import { openForm, toast } from "./dialog.js";
import { h } from "./dom.js";
import { words } from "./format.js";
import { navigate } from "./router.js";
import { visibleName } from "./visible.js";
import { field, input, notice, select, textarea } from "./widgets.js";

export const FORMATS = { AVRO: "Avro", PROTOBUF: "Protobuf", JSON: "JSON Schema" };
const LEVELS = {
  BACKWARD: "A new version can read data that was written with the previous one.",
  BACKWARD_TRANSITIVE: "A new version can read data that was written with any earlier one.",
  FORWARD: "The previous version can read data that is written with a new one.",
  FORWARD_TRANSITIVE: "All earlier versions can read data that is written with a new one.",
  FULL: "A new version and the previous one can read each other's data.",
  FULL_TRANSITIVE: "A new version and all earlier ones can read each other's data.",
  NONE: "Any new version is accepted.",
};

/** For an existing subject, the form starts with its latest version. */
export async function openAddVersion({ subject, versions = null }) {
  const latest = versions && await get(["subjects", subject, "schema"]).then(({ items }) => items[0], (error) => toast(error.message, "alert"));
  if ((versions && !latest) || document.querySelector("dialog")) return;
  const pathOf = (values) => ["subjects", values.subject, "versions"];
  const bodyOf = ({ format, schema, references }) => ({ format, schema, references: references.split("\n").filter((line) => line.trim()) });
  openForm({
    title: latest ? `Add a version to ${visibleName(subject)}` : "Add a schema",
    action: "Add",
    fields: () => [
      h("div.field-row",
        field("Subject", input("subject", { value: subject, required: true, readonly: Boolean(latest), placeholder: "TOPIC-value" })),
        field("Format", select("format", Object.entries(FORMATS), latest?.type ?? "AVRO"))),
      field("Schema", textarea("schema", 12, latest?.indented)),
      field("References", textarea("references", 2, latest?.references.map((used) => `${used.name}=${used.subject}:${used.version}`).join("\n")),
        "One NAME=SUBJECT:VERSION on each line."),
    ],
    preview: {
      load: async (values) => (await dryRun(pathOf(values), bodyOf(values))).items[0],
      blocks: ({ compatible }) => !compatible,
      view: ({ compatible, problems }) => (compatible ? notice("good", "The schema passes the subject's compatibility check.")
        : [notice("bad", "The schema is not compatible with this subject."), h("ul.problems", problems.map((problem) => h("li", problem)))]),
    },
    async submit(values) {
      const [{ id, version }] = (await post(pathOf(values), bodyOf(values))).items;
      navigate(["schemas", values.subject], { version });
      return versions?.includes(version) ? `This schema is version ${version} already.` : `Registered the schema with id ${id}.`;
    },
  });
}

export function openCompatibility({ subject, resource, compatibility }) {
  const options = [...Object.keys(LEVELS).map((level) => [level, words(level)]), ["DEFAULT", "The registry's default"]];
  const current = compatibility ?? "DEFAULT";
  openForm({
    title: `Compatibility of ${visibleName(subject)}`,
    action: "Save",
    needs: () => [["AlterConfigs", "topic", resource]],
    fields: ({ level = current }) => field("Level", select("level", options, current), LEVELS[level] ?? "The subject has no level of its own."),
    async submit({ level }) {
      await post(["subjects", subject, "config"], level === "DEFAULT" ? { unset: "compatibility" } : { compatibility: level });
      return "Saved the compatibility level.";
    },
  });
}

/** Without a version, deletes all of them. */
export function openDelete({ subject, versions }, version) {
  const consequence = "Records that were written with it can still be decoded.";
  const submit = () => remove(["subjects", subject], { version }).then(() => navigate(version && versions.length > 1 ? ["schemas", subject] : ["schemas"]));
  if (!version) {
    confirmByName({ kind: "subject", name: subject, consequence: `All its versions are deleted. ${consequence}`, submit });
    return;
  }
  openForm({
    title: `Delete version ${version} of ${visibleName(subject)}?`,
    action: "Delete version",
    danger: true,
    fields: () => h("p", `New versions are no longer checked against it. ${consequence}`),
    submit: () => submit().then(() => `Deleted version ${version}.`),
  });
}
