/* base/crc32c.c: the checksum of record batches, as fast as the machine allows.
 *
 * WHY      Every byte that a client sends, and every byte read back from a disk, passes through here once.
 * FORMAT   Reflected CRC-32 with the polynomial 0x1edc6f41 (reflected 0x82f63b78), start and end
 *          inverted. In the reflected form bit 31 - i of a word is the coefficient of x^i.
 * FAST     The crc32 instruction has a latency of three cycles and can start in each, so three
 *          independent streams run side by side, each over one stripe of a block. What a stream began
 *          with must then be moved past the bytes of the later stripes: multiplied by x^(8n), n bytes.
 *          clmul of two reflected words gives their product times x, and the instruction, fed with that as
 *          data, multiplies by x^32 and reduces; so the factor is x^(8n-33), a constant for each stripe.
 *          Large stripes make the joins cheap, small ones serve short batches; the rest goes in words.
 * WIDE     With AVX-512 one clmul multiplies four words. Four registers hold 256 bytes; each round moves them past the next
 *          256 and adds those. What is left in the end has the checksum of the whole.
 * MIXED    With AVX2 one clmul multiplies two words, which is only as fast as the crc32 instruction. But they use different units of the
 *          processor, so one loop does both: vectors over the first part of a block, three streams over the rest.
 * AWAY     A store into a cache line that another processor has read, as the disk's driver or a hypervisor does with a buffer
 *          that is used again and again, waits until that processor has given the line up. Streaming stores do not. They
 *          want whole lines, and a fence before another thread may be told of the bytes.
 * ARM      The same three streams with the crc32c instructions of ARMv8. They are joined with a multiplication in plain C,
 *          because some processors with these instructions (Raspberry Pi 4) have no pmull.
 * PORTABLE Eight bytes a step through eight tables: table[n][c] is the checksum of byte c followed by n
 *          zeros. It is linear in c, so 64 powers of x make the tables, at compile time: SPAN8 lists
 *          all sums of its eight arguments.
 * OWNER    No state. __builtin_cpu_supports() and getauxval() read a word that the C runtime filled before main().
 */
#include "base/crc32c.h"

#if defined(__x86_64__)
#include <immintrin.h>
#elif defined(__aarch64__)
#include <sys/auxv.h>
#endif

static_assert(__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__, "words are loaded as they lie");

/* Copied, then checked while in the first-level cache; four mixed blocks, or two long and some short ones. */
enum { COPY_CHUNK_BYTES = 15872 };

enum { LINE_BYTES = 64, AWAY_BYTES_MIN = 4096 };

/* Where bytes are copied to while they are checked. */
struct copy {
    uint8_t *to; /* NULL: nowhere */
    bool away;   /* past the caches; `to` begins a cache line */
};

#define SPAN1(s, a)                   (s), ((s) ^ (a))
#define SPAN2(s, b, a)                SPAN1(s, a), SPAN1((s) ^ (b), a)
#define SPAN3(s, c, b, a)             SPAN2(s, b, a), SPAN2((s) ^ (c), b, a)
#define SPAN4(s, d, c, b, a)          SPAN3(s, c, b, a), SPAN3((s) ^ (d), c, b, a)
#define SPAN5(s, e, d, c, b, a)       SPAN4(s, d, c, b, a), SPAN4((s) ^ (e), d, c, b, a)
#define SPAN6(s, f, e, d, c, b, a)    SPAN5(s, e, d, c, b, a), SPAN5((s) ^ (f), e, d, c, b, a)
#define SPAN7(s, g, f, e, d, c, b, a) SPAN6(s, f, e, d, c, b, a), SPAN6((s) ^ (g), f, e, d, c, b, a)
#define SPAN8(s, a, b, c, d, e, f, g, h) \
    SPAN7(s, g, f, e, d, c, b, a), SPAN7((s) ^ (h), g, f, e, d, c, b, a)

/* Row n lists x^(39+8n) down to x^(32+8n), reduced: the checksums of the bytes 1, 2, 4 ... 128. */
static const uint32_t tables[8][256] = {
    {SPAN8(0u, 0xf26b8303u, 0xe13b70f7u, 0xc79a971fu, 0x8ad958cfu, 0x105ec76fu, 0x20bd8edeu,
           0x417b1dbcu, 0x82f63b78u)},
    {SPAN8(0u, 0x13a29877u, 0x274530eeu, 0x4e8a61dcu, 0x9d14c3b8u, 0x3fc5f181u, 0x7f8be302u,
           0xff17c604u, 0xfbc3faf9u)},
    {SPAN8(0u, 0xa541927eu, 0x4f6f520du, 0x9edea41au, 0x38513ec5u, 0x70a27d8au, 0xe144fb14u,
           0xc76580d9u, 0x8b277743u)},
    {SPAN8(0u, 0xdd45aab8u, 0xbf672381u, 0x7b2231f3u, 0xf64463e6u, 0xe964b13du, 0xd725148bu,
           0xaba65fe7u, 0x52a0c93fu)},
    {SPAN8(0u, 0x38116facu, 0x7022df58u, 0xe045beb0u, 0xc5670b91u, 0x8f2261d3u, 0x1ba8b557u,
           0x37516aaeu, 0x6ea2d55cu)},
    {SPAN8(0u, 0xef306b19u, 0xdb8ca0c3u, 0xb2f53777u, 0x6006181fu, 0xc00c303eu, 0x85f4168du,
           0x0e045bebu, 0x1c08b7d6u)},
    {SPAN8(0u, 0x68032cc8u, 0xd0065990u, 0xa5e0c5d1u, 0x4e2dfd53u, 0x9c5bfaa6u, 0x3d5b83bdu,
           0x7ab7077au, 0xf56e0ef4u)},
    {SPAN8(0u, 0x493c7d27u, 0x9278fa4eu, 0x211d826du, 0x423b04dau, 0x847609b4u, 0x0d006599u,
           0x1a00cb32u, 0x34019664u)},
};

static uint64_t load_u64(const uint8_t *at)
{
    uint64_t word;

    memcpy(&word, at, sizeof(word));
    return word;
}

uint32_t crc32c_portable(uint32_t crc, struct bytes data)
{
    uint32_t c = ~crc;

    for (; data.len >= 8; data.at += 8, data.len -= 8) {
        uint64_t w = load_u64(data.at) ^ c;
        c = tables[7][w & 255] ^ tables[6][w >> 8 & 255] ^ tables[5][w >> 16 & 255] ^
            tables[4][w >> 24 & 255] ^ tables[3][w >> 32 & 255] ^ tables[2][w >> 40 & 255] ^
            tables[1][w >> 48 & 255] ^ tables[0][w >> 56];
    }
    for (; data.len > 0; data.at++, data.len--) {
        c = c >> 8 ^ tables[0][(c ^ data.at[0]) & 255];
    }
    return ~c;
}

#if defined(__x86_64__)

#define TARGET_CRC __attribute__((target("sse4.2,pclmul")))

bool crc32c_has_fast(void)
{
    return __builtin_cpu_supports("sse4.2") && __builtin_cpu_supports("pclmul");
}

TARGET_CRC static inline uint64_t add_word(uint64_t c, uint64_t word)
{
    return _mm_crc32_u64(c, word);
}

TARGET_CRC static inline uint32_t add_byte(uint32_t c, uint8_t byte)
{
    return _mm_crc32_u8(c, byte);
}

TARGET_CRC static uint64_t carryless_product(uint32_t a, uint32_t b)
{
    return (uint64_t)_mm_cvtsi128_si64(
        _mm_clmulepi64_si128(_mm_cvtsi64_si128((int64_t)a), _mm_cvtsi64_si128((int64_t)b), 0));
}

#elif defined(__aarch64__)

/* clang 14 declares the intrinsics of <arm_acle.h> only if the whole file is built for them. */
#if defined(__clang__)
#define TARGET_CRC  __attribute__((target("crc")))
#define CRC32C_WORD __builtin_arm_crc32cd
#define CRC32C_BYTE __builtin_arm_crc32cb
#else
#define TARGET_CRC  __attribute__((target("+crc")))
#define CRC32C_WORD __builtin_aarch64_crc32cx
#define CRC32C_BYTE __builtin_aarch64_crc32cb
#endif

bool crc32c_has_fast(void)
{
    return (getauxval(AT_HWCAP) & HWCAP_CRC32) != 0;
}

TARGET_CRC static inline uint64_t add_word(uint64_t c, uint64_t word)
{
    return CRC32C_WORD((uint32_t)c, word);
}

TARGET_CRC static inline uint32_t add_byte(uint32_t c, uint8_t byte)
{
    return CRC32C_BYTE(c, byte);
}

static uint64_t carryless_product(uint32_t a, uint32_t b)
{
    uint64_t product = 0;

    for (; b != 0; b &= b - 1) {
        product ^= (uint64_t)a << __builtin_ctz(b);
    }
    return product;
}

#endif

#if defined(TARGET_CRC)

enum { STRIPE_LONG_BYTES = 2048, STRIPE_SHORT_BYTES = 256, STRIPE_TINY_BYTES = 64, STREAMS = 3 };

/* How to move a checksum past one stripe and past two. */
struct stripe {
    size_t bytes;
    uint32_t past_one, past_two; /* x^(8*bytes-33), x^(16*bytes-33) */
};

static const struct stripe stripe_long = {STRIPE_LONG_BYTES, 0xa51b6135u, 0x82f89c77u};
static const struct stripe stripe_short = {STRIPE_SHORT_BYTES, 0xb9e02b86u, 0xdd7e3b0cu};
static const struct stripe stripe_tiny = {STRIPE_TINY_BYTES, 0x9e4addf8u, 0x0d3b6092u};

TARGET_CRC static uint32_t move_past(uint32_t c, uint32_t factor)
{
    return (uint32_t)add_word(0, carryless_product(c, factor));
}

/* One block of STREAMS stripes. */
TARGET_CRC static inline uint32_t block(uint32_t crc, const uint8_t *at, const struct stripe *s)
{
    uint64_t a = crc, b = 0, c = 0;

    for (const uint8_t *end = at + s->bytes; at < end; at += 8) {
        a = add_word(a, load_u64(at));
        b = add_word(b, load_u64(at + s->bytes));
        c = add_word(c, load_u64(at + 2 * s->bytes));
    }
    return move_past((uint32_t)a, s->past_two) ^ move_past((uint32_t)b, s->past_one) ^ (uint32_t)c;
}

TARGET_CRC static inline uint32_t blocks(uint32_t crc, struct bytes *data, const struct stripe *s)
{
    while (data->len >= STREAMS * s->bytes) {
        crc = block(crc, data->at, s);
        data->at += STREAMS * s->bytes;
        data->len -= STREAMS * s->bytes;
    }
    return crc;
}

TARGET_CRC uint32_t crc32c_fast(uint32_t crc, struct bytes data)
{
    uint32_t c = ~crc;

    c = blocks(c, &data, &stripe_long);
    c = blocks(c, &data, &stripe_short);
    c = blocks(c, &data, &stripe_tiny);
    for (; data.len >= 8; data.at += 8, data.len -= 8) {
        c = (uint32_t)add_word(c, load_u64(data.at));
    }
    for (; data.len > 0; data.at++, data.len--) {
        c = add_byte(c, data.at[0]);
    }
    return ~c;
}

#else

bool crc32c_has_fast(void)
{
    return false;
}

uint32_t crc32c_fast(uint32_t crc, struct bytes data)
{
    (void)crc;
    (void)data;
    UNREACHABLE();
}

#endif

#if defined(__x86_64__)

#define TARGET_WIDE __attribute__((target("sse4.2,avx512f,vpclmulqdq")))

enum {
    WIDE_BYTES = 64,
    WIDE_REGISTERS = 4,
    ROUND_BYTES = WIDE_REGISTERS * WIDE_BYTES,
    WIDE_BYTES_MIN = 2 * ROUND_BYTES
};

/* To move 16 bytes past n more: x^(8n+31) for their first word, x^(8n-33) for the second. */
static const uint64_t past_round[2] = {0xdcb17aa4u, 0xb9e02b86u};
static const uint64_t past_register[2] = {0x740eef02u, 0x9e4addf8u};

TARGET_WIDE static inline __m512i move_and_add(__m512i x, const uint64_t past[2], __m512i next)
{
    __m512i factors = _mm512_broadcast_i32x4(_mm_set_epi64x((int64_t)past[1], (int64_t)past[0]));

    return _mm512_clmulepi64_epi128(x, factors, 0x00) ^ _mm512_clmulepi64_epi128(x, factors, 0x11) ^
           next;
}

TARGET_WIDE static inline __m512i load_and_copy(const uint8_t *from, struct copy copy, size_t at)
{
    __m512i x = _mm512_loadu_si512(from + at);

    if (copy.away) {
        _mm512_stream_si512((void *)(copy.to + at), x);
    } else if (copy.to != NULL) {
        _mm512_storeu_si512(copy.to + at, x);
    }
    return x;
}

/* Whole rounds, at least one. */
TARGET_WIDE static uint32_t rounds(uint32_t crc, struct bytes data, struct copy copy)
{
    __m512i x[WIDE_REGISTERS];
    uint64_t words[WIDE_BYTES / sizeof(uint64_t)], c = 0;

    for (size_t i = 0; i < WIDE_REGISTERS; i++) {
        x[i] = load_and_copy(data.at, copy, i * WIDE_BYTES);
    }
    x[0] ^= _mm512_maskz_set1_epi64(1, (uint32_t)~crc);
    for (size_t at = ROUND_BYTES; at < data.len; at += ROUND_BYTES) {
#pragma GCC unroll 4
        for (size_t i = 0; i < WIDE_REGISTERS; i++) {
            x[i] =
                move_and_add(x[i], past_round, load_and_copy(data.at, copy, at + i * WIDE_BYTES));
        }
    }
    if (copy.away) {
        _mm_sfence();
    }
    for (size_t i = 1; i < WIDE_REGISTERS; i++) {
        x[0] = move_and_add(x[0], past_register, x[i]);
    }
    _mm512_storeu_si512(words, x[0]);
    for (size_t i = 0; i < COUNT_OF(words); i++) {
        c = _mm_crc32_u64(c, words[i]);
    }
    return ~(uint32_t)c;
}

/* Takes the first bytes; how many. */
static size_t wide(uint32_t *crc, struct bytes data, struct copy copy)
{
    if (data.len < WIDE_BYTES_MIN || !__builtin_cpu_supports("avx512f") ||
        !__builtin_cpu_supports("vpclmulqdq")) {
        return 0;
    }
    data.len -= data.len % ROUND_BYTES;
    *crc = rounds(*crc, data, copy);
    return data.len;
}

#define TARGET_MIXED __attribute__((target("sse4.2,pclmul,avx2,vpclmulqdq")))

enum {
    MIXED_BYTES = 32,
    MIXED_REGISTERS = 4,
    MIXED_ROUNDS = 16,
    MIXED_ROUND_BYTES = MIXED_REGISTERS * MIXED_BYTES,
    MIXED_STEP_BYTES = 40, /* of each stream in a round: about as many cycles as the vectors take */
    MIXED_STRIPE_BYTES = MIXED_ROUNDS * MIXED_STEP_BYTES,
    MIXED_VECTOR_BYTES = MIXED_ROUNDS * MIXED_ROUND_BYTES,
    MIXED_BLOCK_BYTES = MIXED_VECTOR_BYTES + STREAMS * MIXED_STRIPE_BYTES,
};

/* As past_round. */
static const uint64_t past_mixed_round[2] = {0x6992cea2u, 0x0d3b6092u};
static const uint64_t past_mixed_register[2] = {0x3da6d0cbu, 0xba4fc28eu};
/* As in struct stripe: past one, two and three stripes; past a block. */
static const uint32_t past_mixed_stripes[STREAMS] = {0x6b749fb2u, 0xdd66cbbbu, 0xf48642e9u};
static const uint32_t past_mixed_block = 0xc776b648u;

TARGET_MIXED static inline __m256i mixed_move(__m256i x, const uint64_t past[2])
{
    __m256i factors =
        _mm256_broadcastsi128_si256(_mm_set_epi64x((int64_t)past[1], (int64_t)past[0]));

    return _mm256_clmulepi64_epi128(x, factors, 0x00) ^ _mm256_clmulepi64_epi128(x, factors, 0x11);
}

/* The processor's own prefetching does not follow four streams within a page. Without this, data that comes from the disk takes
 * more than twice as long. The address may be past the end of the data, where the next batch usually is: a prefetch never faults. */
__attribute__((always_inline)) static inline void prefetch_part(uintptr_t next_block, size_t round)
{
    enum { PART_BYTES = MIXED_BLOCK_BYTES / MIXED_ROUNDS };

#pragma GCC unroll 4
    for (size_t i = 0; i < PART_BYTES; i += LINE_BYTES) {
        __builtin_prefetch((const void *)(next_block + round * PART_BYTES + i));
    }
}

/* The checksum of one block alone, so that it need not wait for the block before. */
TARGET_MIXED static uint32_t mixed_block(const uint8_t *at)
{
    const uint8_t *stripes = at + MIXED_VECTOR_BYTES;
    const uintptr_t next_block = (uintptr_t)at + MIXED_BLOCK_BYTES;
    __m256i x[MIXED_REGISTERS] = {0};
    uint64_t words[MIXED_BYTES / sizeof(uint64_t)], a = 0, b = 0, c = 0, v = 0;

    for (size_t round = 0; round < MIXED_ROUNDS; round++) {
        prefetch_part(next_block, round);
#pragma GCC unroll 4
        for (size_t i = 0; i < MIXED_REGISTERS; i++, at += MIXED_BYTES) {
            x[i] = mixed_move(x[i], past_mixed_round) ^ _mm256_loadu_si256((const void *)at);
        }
#pragma GCC unroll 5
        for (size_t i = 0; i < MIXED_STEP_BYTES; i += 8, stripes += 8) {
            a = add_word(a, load_u64(stripes));
            b = add_word(b, load_u64(stripes + MIXED_STRIPE_BYTES));
            c = add_word(c, load_u64(stripes + 2 * MIXED_STRIPE_BYTES));
        }
    }
#pragma GCC unroll 4
    for (size_t i = 1; i < MIXED_REGISTERS; i++) {
        x[0] = mixed_move(x[0], past_mixed_register) ^ x[i];
    }
    _mm256_storeu_si256((void *)words, x[0]);
    for (size_t i = 0; i < COUNT_OF(words); i++) {
        v = add_word(v, words[i]);
    }
    return move_past((uint32_t)v, past_mixed_stripes[2]) ^
           move_past((uint32_t)a, past_mixed_stripes[1]) ^
           move_past((uint32_t)b, past_mixed_stripes[0]) ^ (uint32_t)c;
}

/* Takes the first bytes; how many. */
static size_t mixed(uint32_t *crc, struct bytes data)
{
    size_t done = 0;

    if (data.len < MIXED_BLOCK_BYTES || !__builtin_cpu_supports("avx2") ||
        !__builtin_cpu_supports("vpclmulqdq") || !crc32c_has_fast()) {
        return 0;
    }
    for (; data.len - done >= MIXED_BLOCK_BYTES; done += MIXED_BLOCK_BYTES) {
        *crc = ~(move_past(~*crc, past_mixed_block) ^ mixed_block(data.at + done));
    }
    return done;
}

#else

static size_t mixed(const uint32_t *crc, struct bytes data)
{
    (void)crc;
    (void)data;
    return 0;
}

static size_t wide(const uint32_t *crc, struct bytes data, struct copy copy)
{
    (void)crc;
    (void)data;
    (void)copy;
    return 0;
}

#endif

uint32_t crc32c(uint32_t crc, struct bytes data)
{
    size_t done = wide(&crc, data, (struct copy){0});

    done = done > 0 ? done : mixed(&crc, data);
    data = done == 0 ? data : (struct bytes){data.at + done, data.len - done};
    return crc32c_has_fast() ? crc32c_fast(crc, data) : crc32c_portable(crc, data);
}

/* The checksum is that of the copy, so it holds even if the source changes meanwhile. */
static uint32_t copy_all(uint32_t crc, struct copy copy, struct bytes from)
{
    for (size_t done = wide(&crc, from, copy); done < from.len; done += COPY_CHUNK_BYTES) {
        size_t n = MIN(from.len - done, (size_t)COPY_CHUNK_BYTES);

        memcpy(copy.to + done, from.at + done, n);
        crc = crc32c(crc, (struct bytes){copy.to + done, n});
    }
    return crc;
}

uint32_t crc32c_copy(uint32_t crc, void *to, struct bytes from)
{
    return copy_all(crc, (struct copy){.to = to}, from);
}

uint32_t crc32c_copy_away(uint32_t crc, void *to, struct bytes from)
{
    if (from.len < AWAY_BYTES_MIN) {
        return crc32c_copy(crc, to, from);
    }
    size_t head = (LINE_BYTES - (uintptr_t)to % LINE_BYTES) % LINE_BYTES;

    crc = crc32c_copy(crc, to, bytes_slice(from, 0, head));
    return copy_all(crc, (struct copy){(uint8_t *)to + head, true},
                    bytes_slice(from, head, from.len));
}
