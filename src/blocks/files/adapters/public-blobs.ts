import { unlessTruncated } from '../../../core/contracts/truncated-upload.ts'
import { decorated } from '../../../core/base/decorated.ts'
import type { BlobInfo, BlobList, Blobs, ListBlobsOptions } from '../../../core/contracts/blobs.ts'
import { type Listing, pagedListing } from '../../../core/contracts/listing.ts'
import { callNames, callOptions, refuseFence } from '../../../core/contracts/known-options.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { fileBlobsPrefix } from '../../../core/contracts/file-marks.ts'
import { makeSendable } from '../sendable-body.ts'

/** The result of `openBlobs`. */
export interface OpenBlobs extends Blobs {
  /** Lists blobs, sorted by key, without the contents of files. `await` gives one page, and `for await` every blob. */
  list(options?: ListBlobsOptions): Listing<BlobInfo, BlobList>
}

const attributes = ['contentType', 'metadata']
const conditions = ['ifMatch', 'ifAbsent']

/** For each method: the index of its options argument, and the names of its own options. */
const optionsByMethod = {
  put: [2, 'md5', 'fence', ...attributes, ...conditions],
  head: [1],
  get: [1, 'ifMatch', 'offset', 'length'],
  list: [0, 'prefix', 'delimiter', 'after', 'limit'],
  delete: [1, 'ifMatch'],
  beginUpload: [1, ...attributes],
  putPart: [3, 'md5'],
  listParts: [1],
  completeUpload: [2, ...conditions],
  abortUpload: [1],
  listUploads: [1],
  raiseFence: [1],
  locate: [1],
} satisfies Partial<Record<keyof Blobs, [number, ...string[]]>>

const methodsThatWrite: ReadonlySet<string> = new Set(['put', 'delete', 'beginUpload'])
const filesPrefix = fileBlobsPrefix()

function refuseFilesBlob(key: unknown): void {
  if (typeof key !== 'string' || !key.startsWith(filesPrefix)) return
  const message = `cannot change the blob '${key}': althing.files keeps its contents under ${filesPrefix}. Instead, change or remove the file`
  throw refusal('invalid-argument', message, { field: 'key', block: 'files' })
}

/** Hides the blobs of `althing.files` unless the prefix asks for them, so that deleting all blobs spares them. */
function usersBlobs(list: Blobs['list']): Blobs['list'] {
  return async (options) => {
    let page = await list(options)
    if (options?.prefix?.startsWith(filesPrefix) === true) return page
    for (;;) {
      const blobs = page.blobs.filter(({ key }) => !key.startsWith(filesPrefix))
      // Only the last page may be empty.
      if (blobs.length + page.prefixes.length > 0 || page.next === undefined) return { ...page, blobs }
      page = await list({ ...options, after: page.next })
    }
  }
}

/** Wraps a blob client for users: validates options and pages listings, so that no engine has to. */
export function publicBlobs(blobs: Blobs): OpenBlobs {
  const checked: Partial<Blobs> = {}
  for (const [name, [optionsIndex, ...optionNames]] of Object.entries(optionsByMethod)) {
    const known = [...optionNames, ...callNames]
    const call = async (...args: (object | undefined)[]): Promise<unknown> => {
      if (methodsThatWrite.has(name)) refuseFilesBlob(args[0])
      args[optionsIndex] = callOptions(args[optionsIndex], known)
      if (blobs.raiseFence === undefined) refuseFence(args[optionsIndex] as object)
      return await Reflect.get(blobs, name)(...args.map((each) => unlessTruncated(each)))
    }
    if (Reflect.get(blobs, name) !== undefined) Reflect.set(checked, name, call)
  }
  const page = usersBlobs(checked.list as Blobs['list'])
  const list: OpenBlobs['list'] = (options) =>
    pagedListing(
      () => page(options),
      (found) => found.blobs,
      ({ next }) => (next === undefined ? undefined : page({ ...options, after: next })),
    )
  // A web framework can send the body of a `get` as it is.
  const get: Blobs['get'] = async (key, options) => {
    const content = await (checked.get as Blobs['get'])(key, options)
    makeSendable(content.body)
    return content
  }
  return decorated(blobs, { ...checked, list, get }) as OpenBlobs
}
