import {
  decodeEntry,
  decodeGarbage,
  decodePack,
  encodeEntry,
  encodeGarbage,
  encodePack,
} from '../../../src/blocks/files/records.ts'
import { type FuzzTarget, refusal } from '../fuzz-target.ts'

const extents = [
  { upload: '0a-1', length: 700, blockBytes: 256 },
  { upload: '0a-2', length: 9, slot: 3 },
]

const seeds = [
  encodeEntry({ kind: 'file', etag: 'ab', modifiedMs: 1e12, extents, writer: { key: '/lock', token: 7 } }),
  encodeEntry({
    kind: 'directory',
    id: 'cd',
    createdMs: 1e12,
    isCounted: true,
    role: 'upload',
    attributes: { key: 'a' },
  }),
  encodePack({ blob: '0a/0a-2.0', slots: [true, false].map((isFree) => ({ length: 9, isFree })) }),
  encodeGarbage({ extents, directories: ['cd'], blobs: ['0a/0a-2.0'] }),
]

/** What files keep in the store. */
export function fileTargets(): FuzzTarget[] {
  const run = (input: Buffer): string =>
    [decodeEntry, decodePack, decodeGarbage]
      .map((decode) => {
        try {
          decode(input)
          return 'accepted'
        } catch (error) {
          return refusal(error, ['corrupt'])
        }
      })
      .join(', ')
  return [{ name: 'file-record', area: 'wire', share: 1, maxInputBytes: 300, seeds, run }]
}
