import { describe, expect, test } from 'vitest'
import type { Blobs } from '../../core/contracts/blobs.ts'
import { BlobFolder } from '../../blocks/files/adapters/folder/blob-folder.ts'
import { blobConformance } from './blob-conformance.ts'
import { runBlobConformance } from './run-conformance.ts'
import { simulate } from './simulated-bed.test-support.ts'

/** Replaces members of right blobs. */
type Mistake = (blobs: Blobs) => Partial<Blobs>

const mistakes: readonly { readonly name: string; readonly area: string; readonly make: Mistake }[] = [
  {
    name: 'take conditions that they do not claim',
    area: 'declarations',
    make: (blobs) => ({ capabilities: { ...blobs.capabilities, conditionalWrites: false } }),
  },
  {
    name: 'drop metadata',
    area: 'contents',
    make: (blobs) => ({
      put: (key, body, options) => blobs.put(key, body, { ...options, metadata: undefined }),
    }),
  },
  {
    name: 'take a length of 0 for all',
    area: 'reads',
    make: (blobs) => ({
      get: (key, options) => blobs.get(key, { ...options, length: options?.length || undefined }),
    }),
  },
  {
    name: 'list in the order of UTF-16',
    area: 'keys',
    make: (blobs) => ({
      list: async (options) => {
        const list = await blobs.list(options)
        return { ...list, blobs: list.blobs.toSorted((a, b) => (a.key < b.key ? -1 : 1)) }
      },
    }),
  },
  {
    name: 'check a condition before the write, not with it',
    area: 'conditions',
    make: (blobs) => ({
      put: async (key, body, options) =>
        blobs.put(key, body, {
          ...options,
          ifAbsent: options?.ifAbsent && (await blobs.head(key)) !== undefined,
        }),
    }),
  },
  {
    name: 'pass over fences',
    area: 'fences',
    make: (blobs) => ({
      put: (key, body, options) => blobs.put(key, body, { ...options, fence: undefined }),
    }),
  },
  {
    name: 'complete an upload with all its parts',
    area: 'uploads',
    make: (blobs) => ({
      completeUpload: async (upload) => blobs.completeUpload(upload, await blobs.listParts(upload)),
    }),
  },
  {
    name: 'delete although the signal has fired',
    area: 'calls',
    make: (blobs) => ({ delete: (key) => blobs.delete(key) }),
  },
]

/** The names of the cases that fail on blobs in memory, in the simulator. */
function failuresOf(make: Mistake, area: string): Promise<string[]> {
  return simulate(async (world) => {
    const folder = await BlobFolder.open(world)
    const open = async (): Promise<Blobs> => {
      const blobs = await folder.openBlobs()
      const members = make(blobs)
      return new Proxy(blobs, {
        get: (_, name) => {
          const member: unknown = Reflect.get(members, name) ?? Reflect.get(blobs, name)
          return typeof member === 'function' ? (member.bind(blobs) as unknown) : member
        },
      })
    }
    const { capabilities } = await open()
    const cases = blobConformance({ capabilities, abilities: ['fences'] }).filter(
      (each) => each.area === area,
    )
    const { failed } = await runBlobConformance(cases, { world, open })
    await folder.close()
    return failed.map((result) => result.case.name)
  })
}

describe('the conformance suite of blobs', () => {
  test.each(mistakes)('finds blobs that $name', async ({ area, make }) => {
    expect(await failuresOf(() => ({}), area)).toEqual([])
    expect(await failuresOf(make, area)).not.toEqual([])
  })
})
