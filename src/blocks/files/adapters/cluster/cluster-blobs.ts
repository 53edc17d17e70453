import { prefixRange } from '../../../../core/base/bytes.ts'
import { sharedAbortController } from '../../../../core/base/shared-abort.ts'
import { isAsRead, kvsOf, writtenAt } from '../../../../core/block/key-operations.ts'
import { randomId } from '../../../../core/block/names.ts'
import { byCreation, readWholeRange } from '../../../../core/block/range-pages.ts'
import {
  assertConditions,
  checkAttributes,
  checkBlobKey,
  checkConditions,
  checkFence,
  checkPartNames,
  checkPartNumber,
  chosenParts,
  chunksOf,
  noSuchBlob,
  noSuchUpload,
  spanOf,
} from '../../../../core/contracts/blob-arguments.ts'
import type * as contract from '../../../../core/contracts/blobs.ts'
import { blobLimits } from '../../../../core/contracts/blobs.ts'
import { asAlthingError, refusal, unchanged } from '../../../../core/contracts/errors.ts'
import type { CallOptions, Compare, KeyValue, Operation, Store } from '../../../../core/contracts/store.ts'
import { traceMethods } from '../../../../core/contracts/tracing.ts'
import type { World } from '../../../../core/contracts/world.ts'
import { BlobCall } from '../blob-calls.ts'
import { compareKeys, publicPart, staleFence } from '../../blob-rules.ts'
import { joinedEtag, tagged } from '../etags.ts'
import { endOfWrite } from '../../server/abandoned-writes.ts'
import { BlobReads, type TimedCall } from '../../server/blob-reads.ts'
import { jsonOf } from '../../server/block-catalog.ts'
import type { BlockLink } from './block-link.ts'
import {
  blobKeys,
  contentIdForm,
  type ObjectRecord,
  type OpenRecord,
  type PartRecord,
} from '../../server/block-record.ts'
import type { WriteCall } from './block-writer.ts'
import { ClusterBlockAdmin } from './cluster-block-admin.ts'
import { infoOf, listBlobs } from '../../server/list-blobs.ts'
import { droppingPart, OpenWrite, putting } from '../../server/open-write.ts'

const clusterBlobCapabilities: contract.BlobCapabilities = {
  durability: 'replicated',
  conditionalWrites: true,
  verifiesReads: true,
  partBytesMin: 0,
}

// Blob storage on a cluster. A write first registers an "open" key under a random content id. The bytes then go to
// the nodes as blocks, and one transaction in the default store makes them a blob. Every change is a compare-and-swap
// loop, in which `before` is the key as last read. `block-record.ts` describes the keys.
export class ClusterBlobs implements contract.Blobs {
  readonly capabilities = clusterBlobCapabilities
  readonly admin: ClusterBlockAdmin
  readonly #world: World
  readonly #store: Store
  readonly #link: BlockLink
  readonly #reads: BlobReads
  readonly #closing = sharedAbortController()

  /** Takes ownership of `store` and `link`, and closes them with itself. */
  constructor(world: World, store: Store, link: BlockLink) {
    traceMethods('blobs', ClusterBlobs)
    this.#world = world
    this.#store = store
    this.#link = link
    this.#reads = new BlobReads(world, store, link)
    this.admin = new ClusterBlockAdmin(link)
  }

  async put(
    key: string,
    body: contract.BlobBody,
    options: contract.PutBlobOptions = {},
  ): Promise<contract.BlobInfo> {
    const attributes = checkAttributes(options)
    checkConditions(options)
    if (options.fence !== undefined) checkFence(options.fence)
    const given = this.#abortableChunks(chunksOf(body), options)
    const { write, before } = await this.#begin({ key, isUpload: false }, options, options.fence)
    const { content } = write
    try {
      assertConditions(key, objectOf(before)?.etag, options)
      const { chunks, etag } = tagged(given, options.md5, content)
      const { size, blocks, last } = await write.write('0', chunks)
      const object = { size, etag: etag(), modifiedMs: this.#nowMs, ...attributes, content, blocks }
      // Without extra comparisons, the commit always has a result.
      return (await this.#commit(write, object, before, options, [], last)) as contract.BlobInfo
    } catch (error) {
      write.giveUp()
      throw error
    }
  }

  async head(key: string, options: CallOptions = {}): Promise<contract.BlobInfo | undefined> {
    const object = objectOf(await this.#get(blobKeys.object(checkBlobKey(key)), options))
    return object && infoOf(key, object)
  }

  async get(key: string, options: contract.GetBlobOptions = {}): Promise<contract.BlobContent> {
    spanOf(options)
    checkConditions(options)
    const object = await this.#existingObject(key, options)
    assertConditions(key, object.etag, options)
    const { start, end } = spanOf(options, object.size)
    return {
      info: infoOf(key, object),
      body: this.#reads.bytes(object, start, end, withDefaultTimeout(options)),
    }
  }

  list(options: contract.ListBlobsOptions = {}): Promise<contract.BlobList> {
    return listBlobs(this.#store, options, withDefaultTimeout(options))
  }

  async delete(
    key: string,
    options: CallOptions & Pick<contract.BlobConditions, 'ifMatch'> = {},
  ): Promise<void> {
    const objectKey = blobKeys.object(checkBlobKey(key))
    checkConditions(options)
    for (let isDone = false; !isDone;) {
      const before = await this.#get(objectKey, options).catch(unchanged)
      assertConditions(key, objectOf(before)?.etag, options)
      if (before === undefined) return
      const request = {
        compare: [isAsRead(objectKey, before)],
        then: [{ op: 'delete', key: objectKey } as const, ...deleteBlocksOf(before)],
      }
      isDone = (await this.#store.txn(request, withDefaultTimeout(options))).succeeded
    }
  }

  async beginUpload(
    key: string,
    options: CallOptions & contract.BlobAttributes = {},
  ): Promise<contract.BlobUpload> {
    const { write } = await this.#begin({ key, isUpload: true, ...checkAttributes(options) }, options)
    return { key, id: write.content, startedMs: write.record.startedMs }
  }

  async putPart(
    upload: contract.UploadName,
    number: number,
    body: contract.BlobBody,
    options: contract.PutPartOptions = {},
  ): Promise<contract.BlobPart> {
    checkPartNumber(number)
    const given = this.#abortableChunks(chunksOf(body), options)
    const write = await this.#findUpload(upload, options)
    const attempt = randomId(this.#world, 6)
    const { chunks, etag } = tagged(given, options.md5, attempt)
    const { size, blocks, last } = await write.write(attempt, chunks).catch((error: unknown) => {
      write.giveUp(attempt)
      throw error
    })
    const part = { number, size, etag: etag(), modifiedMs: this.#nowMs }
    const key = blobKeys.parts(write.content) + String(number).padStart(5, '0')
    const touch = putting(blobKeys.open(write.content), write.record)
    for (let before: KeyValue | undefined; ;) {
      const then = [
        putting(key, { ...part, blocks }),
        touch,
        ...last,
        ...(before === undefined ? [] : deleteBlocksOfPart(partOf(before), write.content)),
      ]
      const replies = await write.transact([isAsRead(key, before)], then, [{ op: 'range', key }])
      if (replies === undefined) return part
      before = kvsOf({ replies })[0]
    }
  }

  async listParts(
    upload: contract.UploadName,
    options: CallOptions = {},
  ): Promise<readonly contract.BlobPart[]> {
    const { content } = await this.#findUpload(upload, options)
    return (await this.#keysUnder(blobKeys.parts(content), options)).map(partOf).map(publicPart)
  }

  async completeUpload(
    upload: contract.UploadName,
    names: readonly contract.PartName[],
    options: CallOptions & contract.BlobConditions = {},
  ): Promise<contract.BlobInfo> {
    checkPartNames(names)
    checkConditions(options)
    const write = await this.#findUpload(upload, options)
    const { content, record } = write
    const stored = (await this.#keysUnder(blobKeys.parts(content), options).catch(unchanged)).map(partOf)
    const parts = chosenParts(names, stored)
    const size = parts.reduce((sum, part) => sum + part.size, 0)
    const blocks = parts.flatMap((part) => part.blocks)
    const object = {
      size,
      etag: joinedEtag(parts, content),
      modifiedMs: this.#nowMs,
      ...checkAttributes(record),
      content,
      blocks,
    }
    // Writing a part also rewrites the upload's key, so this proves that no part was replaced since the read.
    const untouched = writtenAt(blobKeys.open(content), write.modRevision)
    const before = await this.#get(blobKeys.object(record.key), options).catch(unchanged)
    const dropParts = { op: 'delete', ...prefixRange(blobKeys.parts(content)) } as const
    const info = await this.#commit(write, object, before, options, [untouched], [dropParts])
    // A part was replaced, so start again with the new one.
    if (info === undefined) return await this.completeUpload(upload, names, options)
    await this.#dropUnused(object).catch(() => {})
    return info
  }

  async abortUpload(upload: contract.UploadName, options: CallOptions = {}): Promise<void> {
    const write = await this.#findUpload(upload, options)
    await write.transact([], endOfWrite(write.content))
  }

  async listUploads(prefix = '', options: CallOptions = {}): Promise<readonly contract.BlobUpload[]> {
    checkBlobKey(prefix, 'prefix', true)
    return byCreation(await this.#keysUnder(blobKeys.open(''), options))
      .map((kv) => ({ id: kv.key.slice(blobKeys.open('').length), ...(jsonOf(kv) as OpenRecord) }))
      .filter(({ isUpload, key }) => isUpload && key.startsWith(prefix))
      .sort((a, b) => compareKeys(a.key, b.key))
      .map(({ key, id, startedMs }) => ({ key, id, startedMs }))
  }

  async raiseFence(fence: contract.BlobFence, options: CallOptions = {}): Promise<void> {
    checkFence(fence)
    const key = blobKeys.fence(fence.name)
    for (let before: KeyValue | undefined; ;) {
      const request = {
        compare: [isAsRead(key, before)],
        then: [putting(key, fence.token)],
        else: [{ op: 'range', key } as const],
      }
      const { succeeded, replies } = await this.#store.txn(request, withDefaultTimeout(options))
      if (succeeded) return
      before = kvsOf({ replies })[0]
      const greatest = before === undefined ? 0 : Number(jsonOf(before))
      if (greatest > fence.token) throw staleFence(fence, greatest)
    }
  }

  async locate(key: string, options: CallOptions = {}): Promise<readonly contract.BlobLocation[]> {
    return await this.#reads.locate(await this.#existingObject(key, options), withDefaultTimeout(options))
  }

  async close(): Promise<void> {
    this.#closing.abort()
    this.#link.close()
    await this.#store.close()
  }

  /** Yields the body's chunks, but stops waiting for them when the call is aborted or the client closes. */
  async *#abortableChunks(
    chunks: AsyncIterable<Uint8Array>,
    { signal }: CallOptions,
  ): AsyncGenerator<Uint8Array> {
    // This call only waits for the body. The steps of the write have their own timeouts.
    const call = new BlobCall(this.#world, { signal }, this.#closing.signal)
    try {
      for await (const chunk of call.taking(chunks)) {
        call.waitForCaller(true)
        yield chunk
      }
    } catch (error) {
      throw call.failure(error, asAlthingError)
    } finally {
      call.end()
    }
  }

  get #nowMs(): number {
    return Math.floor(this.#world.clock.wallMs())
  }

  #writeCall(options: CallOptions, fence?: contract.BlobFence): WriteCall {
    return {
      world: this.#world,
      link: this.#link,
      ...withDefaultTimeout(options),
      fence: fence && { name: fence.name, token: fence.token },
    }
  }

  /** Registers a new write. Also returns the current blob at that key, as `before`. */
  async #begin(
    given: Omit<OpenRecord, 'startedMs'>,
    options: CallOptions,
    fence?: contract.BlobFence,
  ): Promise<{ write: OpenWrite; before: KeyValue | undefined }> {
    const key = blobKeys.object(checkBlobKey(given.key))
    const write = new OpenWrite(this.#store, this.#writeCall(options, fence), randomId(this.#world, 12), {
      ...given,
      startedMs: this.#nowMs,
    })
    const then = [putting(blobKeys.open(write.content), write.record), { op: 'range', key } as const]
    const reply = await this.#store.txn({ then }, withDefaultTimeout(options)).catch(unchanged)
    return { write, before: kvsOf(reply, 1)[0] }
  }

  async #findUpload(
    upload: contract.UploadName,
    options: CallOptions,
  ): Promise<OpenWrite & { readonly modRevision: number }> {
    const key = checkBlobKey(upload?.key, 'upload.key')
    const kv = contentIdForm.test(upload.id)
      ? await this.#get(blobKeys.open(upload.id), options).catch(unchanged)
      : undefined
    const record = kv && (jsonOf(kv) as OpenRecord)
    if (kv === undefined || record?.isUpload !== true || record.key !== key) throw noSuchUpload(upload.id)
    return Object.assign(new OpenWrite(this.#store, this.#writeCall(options), upload.id, record), {
      modRevision: kv.modRevision,
    })
  }

  // Commits `object` as the blob, with the writes `more`, and deletes the blocks of the blob that it replaces. `seen`
  // is that blob as last read. Resolves to `undefined` if the extra comparisons in `compare` fail.
  async #commit(
    write: OpenWrite,
    object: ObjectRecord,
    seen: KeyValue | undefined,
    conditions: contract.BlobConditions,
    compare: readonly Compare[],
    more: readonly Operation[],
  ): Promise<contract.BlobInfo | undefined> {
    const { key } = write.record
    const objectKey = blobKeys.object(key)
    const commitWrites = [
      putting(objectKey, object),
      { op: 'delete', key: blobKeys.open(write.content) } as const,
      ...more,
    ]
    for (let before = seen; ;) {
      assertConditions(key, objectOf(before)?.etag, conditions)
      const replies = await write.transact(
        [isAsRead(objectKey, before), ...compare],
        [...commitWrites, ...deleteBlocksOf(before)],
        [{ op: 'range', key: objectKey }],
      )
      if (replies === undefined) return infoOf(key, object)
      const [current] = kvsOf({ replies })
      if (current?.modRevision === before?.modRevision && compare.length > 0) return undefined
      before = current
    }
  }

  /** Deletes the blocks of unchosen or unfinished parts. If this fails, they are deleted with the blob. */
  async #dropUnused({ content, blocks }: ObjectRecord): Promise<void> {
    const used = new Set(blocks.map(([suffix]) => blobKeys.block(content + suffix)))
    const unused = (await this.#keysUnder(blobKeys.block(content), {})).filter(({ key }) => !used.has(key))
    while (unused.length > 0)
      await this.#store.txn({ then: unused.splice(0, 100).map(({ key }) => ({ op: 'delete', key })) })
  }

  async #existingObject(key: string, options: CallOptions): Promise<ObjectRecord> {
    const object = objectOf(await this.#get(blobKeys.object(checkBlobKey(key)), options))
    if (object === undefined) throw noSuchBlob(key)
    return object
  }

  async #get(key: string, options: CallOptions): Promise<KeyValue | undefined> {
    return (await this.#store.range({ key }, withDefaultTimeout(options))).kvs[0]
  }

  async #keysUnder(prefix: string, options: CallOptions): Promise<readonly KeyValue[]> {
    return (await readWholeRange(this.#store, prefixRange(prefix), withDefaultTimeout(options))).kvs
  }
}

function withDefaultTimeout({ signal, timeoutMs = blobLimits.timeoutMsDefault }: CallOptions): TimedCall {
  return { signal, timeoutMs }
}

function objectOf(kv: KeyValue | undefined): ObjectRecord | undefined {
  if (kv === undefined) return undefined
  const object = jsonOf(kv) as ObjectRecord | undefined
  // Without a valid content id, deleting this blob's blocks would match all blocks.
  if (!contentIdForm.test(object?.content ?? ''))
    throw refusal('corrupt', `the blob metadata at ${kv.key} is malformed`)
  return object
}

function partOf(kv: KeyValue): PartRecord {
  return jsonOf(kv) as PartRecord
}

/** The operations that delete a blob's blocks. */
function deleteBlocksOf(kv: KeyValue | undefined): Operation[] {
  const object = objectOf(kv)
  return object === undefined ? [] : [{ op: 'delete', ...prefixRange(blobKeys.block(object.content)) }]
}

/** The operations that delete a part's blocks. The suffix of each block's id has the form `.ATTEMPT.N`. */
function deleteBlocksOfPart({ blocks }: PartRecord, content: string): Operation[] {
  const attempt = blocks[0]?.[0].split('.')[1]
  return attempt === undefined ? [] : [droppingPart(content, attempt)]
}
