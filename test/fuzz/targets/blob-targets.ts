import {
  decodeDescription,
  encodeDescription,
  readBlobFile,
  readChunks,
} from '../../../src/blocks/files/adapters/folder/blob-file.ts'
import { MemoryFiles } from '../../../src/cluster/snapshots/memory-files.ts'
import { joined } from '../../../src/testing/conformance/blob-scene.ts'
import { codecTarget, type FuzzTarget, PropertyViolation, refusal } from '../fuzz-target.ts'

const plain = {
  key: 'a/é',
  id: '0123456789abcdef01234567',
  size: 5,
  etag: 'e',
  modifiedMs: 1_800_000_000_000,
}

/** The file of a blob that holds `hello`, as format 1 has it. */
const stored = Buffer.from(
  'qgAAACprgWN7ImZvcm1hdCI6MSwia2V5IjoiYS/DqSIsImlkIjoiMDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3Iiwic2l6ZSI6NSwiZXRhZyI6ImUiLCJtb2RpZmllZE1zIjoxODAwMDAwMDAwMDAwfSAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgIJXTYOhoZWxsb3siZm9ybWF0IjoxLCJrZXkiOiJhL8OpIiwiaWQiOiIwMTIzNDU2Nzg5YWJjZGVmMDEyMzQ1NjciLCJzaXplIjo1LCJldGFnIjoiZSIsIm1vZGlmaWVkTXMiOjE4MDAwMDAwMDAwMDB9ICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgKmuBY6oAAAA=',
  'base64',
)

/** What the folder engine reads from its disk. */
export function blobTargets(): FuzzTarget[] {
  const common = { area: 'wire', share: 1 } as const
  return [
    codecTarget({
      ...common,
      name: 'blob-description',
      values: [plain, { ...plain, contentType: 'text/plain', metadata: { a: '\n' } }],
      encode: encodeDescription,
      decode: (bytes) => decodeDescription(bytes, 'file'),
    }),
    { ...common, name: 'blob-file', seeds: [stored], maxInputBytes: 1_024, run: readFile },
  ]
}

async function readFile(input: Buffer): Promise<string> {
  const file = await new MemoryFiles().open('file', { create: true })
  await file.write(0, [input])
  let read: string
  try {
    const found = await readBlobFile(file, 'file')
    read = `${found.description.key} ${(await joined(readChunks(file, found))).toString()}`
  } catch (error) {
    if (input.equals(stored)) throw error
    return refusal(error, ['corrupt'])
  }
  if (read !== 'a/é hello') throw new PropertyViolation('checksums', `a damaged file was read as ${read}`)
  return 'accepted'
}
