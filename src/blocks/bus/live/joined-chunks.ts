// Compresses a live stream's chunks. A language model's deltas differ only in their last field. Stored in groups,
// they take about a quarter of the space, and are still read back as they were written:
//
//     {"type":"text-delta","delta":"a"},{"type":"text-delta","delta":"b"}    becomes    [{"type":"text-delta","delta":"a"},"b"]

/** A whole chunk, and then the last field of each chunk that follows it. */
export type ChunkGroup = readonly [first: unknown, ...texts: string[]]

/** The start of a chunk that can lead a group: no nested object to share, and no tab, which marks a non-JSON type. */
const flatStart = /^\{[^{[\t]*":$/

/** Takes and returns JSON, without the list's brackets. Returns `undefined` if groups would be no shorter. */
export function joinedChunks(chunks: readonly string[]): string | undefined {
  let json = ''
  // The text that the current group's chunks share, up to the value of their last field.
  let sharedStart = ''
  let savedChars = 0
  for (const chunk of chunks) {
    const at = lastTextAt(chunk)
    if (at === sharedStart.length && chunk.startsWith(sharedStart)) {
      json += `,${chunk.slice(at, -1)}`
      savedChars += at + 1
      continue
    }
    json += `${json === '' ? '' : '],'}[${chunk}`
    savedChars -= 2
    sharedStart = at > 0 && flatStart.test(chunk.slice(0, at)) ? chunk.slice(0, at) : ''
  }
  return savedChars > 0 ? `${json}]` : undefined
}

export function chunksOfGroups(groups: readonly ChunkGroup[]): unknown[] {
  const chunks: unknown[] = []
  for (const [first, ...texts] of groups) {
    chunks.push(first)
    const field = texts.length === 0 ? '' : (Object.keys(first as object).at(-1) as string)
    for (const text of texts) chunks.push({ ...(first as object), [field]: text })
  }
  return chunks
}

/** The position of the string that ends this object, or -1. Each quote inside that string follows a backslash. */
function lastTextAt(chunk: string): number {
  if (!chunk.endsWith('"}')) return -1
  let at = chunk.length - 2
  do at = chunk.lastIndexOf('"', at - 1)
  while (chunk[at - 1] === '\\')
  return at
}
