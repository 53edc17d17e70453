import {
  assertConditions,
  checkAttributes,
  checkBlobKey,
  checkConditions,
  checkFence,
  checkListing,
  checkPartNames,
  checkPartNumber,
  chunksOf,
} from '../../../../core/contracts/blob-arguments.ts'
import type {
  BlobAttributes,
  BlobBody,
  BlobCapabilities,
  BlobConditions,
  BlobContent,
  BlobFence,
  BlobInfo,
  BlobList,
  BlobPart,
  Blobs,
  BlobUpload,
  GetBlobOptions,
  ListBlobsOptions,
  PartName,
  PutBlobOptions,
  PutPartOptions,
  UploadName,
} from '../../../../core/contracts/blobs.ts'
import { AlthingError, asAlthingError } from '../../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../../core/contracts/store.ts'
import { traceMethods } from '../../../../core/contracts/tracing.ts'
import { isDiskFull } from '../../../../cluster/wal/failure-latch.ts'
import { type BlobCall, BlobCalls } from '../blob-calls.ts'
import { tagged } from '../etags.ts'
import type { Description, NewBlobFile } from './blob-file.ts'
import { type BlobFiles, fileNameOf } from './blob-files.ts'
import type { FolderFences } from './folder-fences.ts'
import type { FolderUploads } from './folder-uploads.ts'
import type { KeyIndex } from './key-index.ts'

/** The state that all clients of one folder share. */
export interface FolderParts {
  readonly durability: BlobCapabilities['durability']
  readonly files: BlobFiles
  readonly index: KeyIndex
  readonly uploads: FolderUploads
  readonly fences: FolderFences
}

// A client of blob storage in a local folder. Each blob is one file in the subfolder `keys`. This class checks the
// arguments, and `BlobCalls.run` adds the timeout and cancellation to each call.
export class FolderBlobs implements Blobs {
  readonly capabilities: BlobCapabilities
  readonly #folder: FolderParts
  readonly #calls: BlobCalls
  readonly #onClosed: () => void

  constructor(folder: FolderParts, closed: () => void) {
    traceMethods('blobs', FolderBlobs)
    const { durability, files } = folder
    this.capabilities = { durability, conditionalWrites: true, verifiesReads: true, partBytesMin: 0 }
    this.#folder = folder
    this.#calls = new BlobCalls(files.world, diskFailure)
    this.#onClosed = closed
  }

  put(key: string, body: BlobBody, options: PutBlobOptions = {}): Promise<BlobInfo> {
    return this.#calls.run(options, (call) => {
      checkBlobKey(key)
      checkConditions(options)
      if (options.fence !== undefined) checkFence(options.fence)
      const id = this.#folder.files.newId()
      const chunks = tagged(call.taking(chunksOf(body)), options.md5, id)
      return this.#store(call, { key, id, ...checkAttributes(options), ...chunks }, options, options.fence)
    })
  }

  head(key: string, options: CallOptions = {}): Promise<BlobInfo | undefined> {
    return this.#calls.run(options, async () => {
      const found = await this.#describeDurable(checkBlobKey(key))
      return found && infoOf(found)
    })
  }

  get(key: string, options: GetBlobOptions = {}): Promise<BlobContent> {
    return this.#calls.get(key, options, async () => {
      const found = await this.#describeDurable(checkBlobKey(key))
      const { files } = this.#folder
      return (
        found && { info: infoOf(found), read: (_, start, end) => files.read(pathOf(key), found, start, end) }
      )
    })
  }

  list(options: ListBlobsOptions = {}): Promise<BlobList> {
    return this.#calls.run(options, (call) => this.#folder.index.list(call, checkListing(options)))
  }

  delete(key: string, options: CallOptions & Pick<BlobConditions, 'ifMatch'> = {}): Promise<void> {
    const { files, index } = this.#folder
    return this.#calls.run(options, (call) => {
      const conditions = { ifMatch: options.ifMatch }
      checkConditions(conditions)
      return files.inTurn(pathOf(checkBlobKey(key)), async () => {
        await this.#checkConditions(key, conditions)
        call.commit()
        await files.remove(pathOf(key))
        await files.sync('keys').finally(() => index.note(key, undefined))
      })
    })
  }

  beginUpload(key: string, options: CallOptions & BlobAttributes = {}): Promise<BlobUpload> {
    return this.#calls.run(options, (call) =>
      this.#folder.uploads.begin(call, checkBlobKey(key), checkAttributes(options)),
    )
  }

  putPart(
    upload: UploadName,
    number: number,
    body: BlobBody,
    options: PutPartOptions = {},
  ): Promise<BlobPart> {
    return this.#calls.run(options, (call) => {
      checkPartNumber(number)
      return this.#folder.uploads.putPart(call, upload, number, call.taking(chunksOf(body)), options.md5)
    })
  }

  listParts(upload: UploadName, options: CallOptions = {}): Promise<readonly BlobPart[]> {
    return this.#calls.run(options, (call) => this.#folder.uploads.listParts(call, upload))
  }

  completeUpload(
    upload: UploadName,
    parts: readonly PartName[],
    options: CallOptions & BlobConditions = {},
  ): Promise<BlobInfo> {
    return this.#calls.run(options, (call) => {
      checkPartNames(parts)
      checkConditions(options)
      return this.#folder.uploads.complete(call, upload, parts, (content) =>
        this.#store(call, content, options),
      )
    })
  }

  abortUpload(upload: UploadName, options: CallOptions = {}): Promise<void> {
    return this.#calls.run(options, (call) => this.#folder.uploads.abort(call, upload))
  }

  listUploads(prefix = '', options: CallOptions = {}): Promise<readonly BlobUpload[]> {
    return this.#calls.run(options, (call) =>
      this.#folder.uploads.list(call, checkBlobKey(prefix, 'prefix', true)),
    )
  }

  raiseFence(fence: BlobFence, options: CallOptions = {}): Promise<void> {
    return this.#calls.run(options, (call) => {
      checkFence(fence)
      return this.#folder.fences.raise(call, fence)
    })
  }

  async close(): Promise<void> {
    await this.#calls.close()
    this.#onClosed()
  }

  /** Writes the content to a temporary file. If the fence and the conditions allow, renames it to the blob's file. */
  #store(
    call: BlobCall,
    content: NewBlobFile,
    conditions: BlobConditions,
    fence?: BlobFence,
  ): Promise<BlobInfo> {
    const { files, fences, index } = this.#folder
    const { key } = content
    return files.stage(call, content, (description, place) =>
      fences.behind(fence, () =>
        files.inTurn(pathOf(key), async () => {
          await this.#checkConditions(key, conditions)
          await place(pathOf(key))
          await files.sync('keys').finally(() => index.note(key, description))
          return infoOf(description)
        }),
      ),
    )
  }

  /** Checks the conditions. Without any, the old file is not read, so a damaged blob can be replaced or deleted. */
  async #checkConditions(key: string, conditions: BlobConditions): Promise<void> {
    if (conditions.ifMatch === undefined && conditions.ifAbsent !== true) return
    assertConditions(key, (await this.#folder.files.describeKey('keys', key))?.etag, conditions)
  }

  /** Describes a blob once its last change is durable, so that no reader sees what a power loss could undo. */
  async #describeDurable(key: string): Promise<Description | undefined> {
    const found = await this.#folder.files.describeKey('keys', key)
    await this.#folder.files.settled(pathOf(key))
    return found
  }
}

function pathOf(key: string): string {
  return `keys/${fileNameOf(key)}`
}

function infoOf(description: Description): BlobInfo {
  const { id: _, ...info } = description
  return info
}

/** Drops the outcome of a disk error, since the call knows better whether the blob may have changed. */
function diskFailure(cause: unknown): AlthingError {
  const { code, message, details } = asAlthingError(cause)
  if (code !== 'disk-failed') return asAlthingError(cause)
  return new AlthingError(isDiskFull(cause) ? 'no-space' : code, message, { cause, details })
}
