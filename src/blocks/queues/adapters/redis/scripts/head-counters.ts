// Speeds up adds on Redis. Decoding and encoding a queue's head, its MessagePack record of counters, is the costliest
// part of an add. So an add writes its counters first, as doubles, and the next add reads them at fixed offsets and
// copies the rest. The result is ordinary MessagePack for every other reader.

/** Marks this order of fields: `cmsgpack` never writes so small a map with a length of 32 bits. */
const map32 = 0xdf
const map16 = 0xde
const fixMap = 0x80
const fixString = 0xa0
const arrayOfSeven = 0x97
const float64 = 0xcb

const fields = ['stamp', 'lastEntry', 'eventBytes', 'order', 'added']
const label = (name: string): number[] => [fixString + name.length, ...Buffer.from(name)]
/** Each Lua variable, and the bytes before it. The first of the counts is that of waiting jobs. */
const counters = [
  ...fields.map((name) => ({ name, before: [...label(name), float64] })),
  { name: 'waiting', before: [...label('counts'), arrayOfSeven, float64] },
]
const names = counters.map(({ name }) => name).join(', ')
const inHead = fields.map((name) => `head.${name}`).join(', ')

/** Lua that declares the counters, and reads them from the head in `stored`. Without a head, they are nil. */
export const readingCounters = `
  local size, ${names}, rest
  if stored and string.byte(stored) == ${map32} then
    size, ${names}, rest = struct.unpack('>xI4${counters.map(({ before }) => `${'x'.repeat(before.length)}d`).join('')}', stored)
    rest = string.sub(stored, rest)
  elseif stored then
    local head = cmsgpack.unpack(stored)
    local counts = head.counts
    ${names} = ${inHead}, table.remove(counts, 1)
    ${inHead}, head.counts = nil
    rest = cmsgpack.pack(head)
    local isLong = string.byte(rest) == ${map16}
    size = ${counters.length} + (isLong and struct.unpack('>xI2', rest) or string.byte(rest) - ${fixMap})
    rest = string.sub(cmsgpack.pack(counts), 2) .. string.sub(rest, isLong and 4 or 2)
  end`

/** A Lua expression: the head, with the counters as they are now. */
export const headWithCounters = `struct.pack('>BI4${'c0d'.repeat(counters.length)}', ${map32}, size, ${counters
  .map(({ name, before }) => `'\\${before.join('\\')}', ${name}`)
  .join(', ')}) .. rest`
