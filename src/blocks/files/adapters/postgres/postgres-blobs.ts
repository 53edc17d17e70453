import { randomId } from '../../../../core/block/names.ts'
import {
  assertConditions,
  checkAttributes,
  checkBlobKey,
  checkConditions,
  checkFence,
  checkListing,
  checkPartNames,
  checkPartNumber,
  chosenParts,
  noSuchUpload,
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
import { asAlthingError } from '../../../../core/contracts/errors.ts'
import type { CallOptions } from '../../../../core/contracts/store.ts'
import { traceMethods } from '../../../../core/contracts/tracing.ts'
import { BlockTables } from '../../../../engines/postgres/block-tables.ts'
import type { PostgresAccess } from '../../../../engines/postgres/open-postgres-store.ts'
import { type BlobCall, BlobCalls } from '../blob-calls.ts'
import { publicPart, staleFence } from '../../blob-rules.ts'
import { joinedEtag } from '../etags.ts'
import { blobSchema } from './blob-schema.ts'
import { BlobTables, type ChangeReply, type Contents } from './blob-tables.ts'

interface BlobRow {
  readonly key: Buffer
  readonly size: number
  /** Null for a common prefix in a list. */
  readonly etag: string | null
  readonly modified_ms: number
  readonly attributes: Buffer
  readonly contents: Contents
}

interface UploadRow {
  readonly attributes: Buffer
  readonly parts: readonly (BlobPart & { readonly content: string })[]
}

/** Opens a blob client that shares the store's connections, and closes with the store. */
export async function postgresBlobs(access: PostgresAccess): Promise<Blobs> {
  const tables = new BlockTables(access, blobSchema)
  if (access.needsTables === true) await tables.create()
  return new PostgresBlobs(tables)
}

// Blob storage in PostgreSQL tables. Each method checks its arguments and calls one of the SQL functions of
// `blob-schema.ts`. `BlobCalls.run` adds the timeout and cancellation.
class PostgresBlobs implements Blobs {
  readonly capabilities: BlobCapabilities
  readonly #access: PostgresAccess
  readonly #tables: BlobTables
  readonly #calls: BlobCalls
  readonly #closing = new AbortController()

  constructor(tables: BlockTables) {
    traceMethods('blobs', PostgresBlobs)
    const { store, world, closing } = tables.access
    const { durability } = store.capabilities
    this.capabilities = {
      durability: durability === 'quorum-disk' ? 'replicated' : durability,
      conditionalWrites: true,
      verifiesReads: true,
      partBytesMin: 0,
    }
    this.#access = tables.access
    this.#tables = new BlobTables(tables, this.#closing.signal)
    this.#calls = new BlobCalls(world, asAlthingError)
    closing.addEventListener('abort', () => void this.close(), { signal: this.#closing.signal })
  }

  put(key: string, body: BlobBody, options: PutBlobOptions = {}): Promise<BlobInfo> {
    return this.#calls.run(options, (call) => {
      const { fence } = options
      const target = targetOf(key, options)
      if (fence !== undefined) checkFence(fence)
      const attributes = checkAttributes(options)
      const leadingValues = [...target, fence && Buffer.from(fence.name), fence?.token, bytesOf(attributes)]
      return this.#tables.write(call, body, options.md5, async ({ size, etag, values }) => {
        const reply = await this.#tables.change(call, 'blob_put', [...leadingValues, ...values])
        assertAccepted(reply, key, options)
        return { key, size, etag, modifiedMs: reply.timeMs, ...attributes }
      })
    })
  }

  head(key: string, options: CallOptions = {}): Promise<BlobInfo | undefined> {
    return this.#calls.run(options, async (call) => {
      const row = await this.#find(call, key)
      return row && infoOf(row)
    })
  }

  get(key: string, options: GetBlobOptions = {}): Promise<BlobContent> {
    return this.#calls.get(key, options, async (call) => {
      const row = await this.#find(call, key)
      if (row === undefined) return undefined
      return {
        info: infoOf(row),
        read: (bodyCall, start, end) => this.#tables.read(bodyCall, key, row.contents, start, end),
      }
    })
  }

  list(options: ListBlobsOptions = {}): Promise<BlobList> {
    return this.#calls.run(options, async (call) => {
      const { prefix, delimiter, after, limit } = checkListing(options)
      const rows = await this.#tables.select<BlobRow>(call, {
        text: `select * from ${this.#access.place.schema}.blob_list($1, $2, $3, $4)`,
        values: [Buffer.from(prefix), Buffer.from(delimiter), Buffer.from(after), limit + 1],
      })
      const page = rows.slice(0, limit)
      return {
        blobs: page.filter(({ etag }) => etag !== null).map(infoOf),
        prefixes: page.filter(({ etag }) => etag === null).map(({ key }) => key.toString()),
        ...(rows.length > limit && { next: page.at(-1)?.key.toString() }),
      }
    })
  }

  delete(key: string, options: CallOptions & Pick<BlobConditions, 'ifMatch'> = {}): Promise<void> {
    return this.#calls.run(options, async (call) => {
      const conditions = { ifMatch: options.ifMatch }
      const reply = await this.#tables.change(call, 'blob_delete', targetOf(key, conditions))
      assertAccepted(reply, key, conditions)
    })
  }

  beginUpload(key: string, options: CallOptions & BlobAttributes = {}): Promise<BlobUpload> {
    return this.#calls.run(options, async (call) => {
      const upload = { key, id: randomId(this.#access.world, 15) }
      const values = [...namesOf(upload), bytesOf(checkAttributes(options))]
      return { ...upload, startedMs: (await this.#tables.change(call, 'blob_begin', values)).timeMs }
    })
  }

  putPart(
    upload: UploadName,
    number: number,
    body: BlobBody,
    options: PutPartOptions = {},
  ): Promise<BlobPart> {
    return this.#calls.run(options, (call) => {
      checkPartNumber(number)
      const names = namesOf(upload)
      return this.#tables.write(call, body, options.md5, async ({ size, etag, values }) => {
        const reply = await this.#tables.change(call, 'blob_put_part', [...names, number, ...values])
        if (reply.refused !== undefined) throw noSuchUpload(upload.id)
        return { number, size, etag, modifiedMs: reply.timeMs }
      })
    })
  }

  listParts(upload: UploadName, options: CallOptions = {}): Promise<readonly BlobPart[]> {
    return this.#calls.run(options, async (call) =>
      (await this.#findUpload(call, upload)).parts.map(publicPart),
    )
  }

  completeUpload(
    upload: UploadName,
    parts: readonly PartName[],
    options: CallOptions & BlobConditions = {},
  ): Promise<BlobInfo> {
    return this.#calls.run(options, async (call) => {
      checkPartNames(parts)
      const target = [...targetOf(upload?.key, options), namesOf(upload)[1]]
      for (;;) {
        const found = await this.#findUpload(call, upload)
        const chosen = chosenParts(parts, found.parts)
        const size = chosen.reduce((sum, part) => sum + part.size, 0)
        const etag = joinedEtag(chosen, upload.id)
        const contents = JSON.stringify(chosen.map((part) => [part.content, part.size]))
        const values = [...target, size, etag, chosen.map(({ number }) => number), contents]
        const reply = await this.#tables.change(call, 'blob_complete', values)
        assertAccepted(reply, upload.key, options)
        // A refusal here means that the upload has changed since it was read, so read it again.
        if (reply.refused === undefined)
          return { key: upload.key, size, etag, modifiedMs: reply.timeMs, ...attributesOf(found.attributes) }
      }
    })
  }

  abortUpload(upload: UploadName, options: CallOptions = {}): Promise<void> {
    return this.#calls.run(options, async (call) => {
      const { refused } = await this.#tables.change(call, 'blob_abort', namesOf(upload))
      if (refused !== undefined) throw noSuchUpload(upload.id)
    })
  }

  listUploads(prefix = '', options: CallOptions = {}): Promise<readonly BlobUpload[]> {
    return this.#calls.run(options, async (call) => {
      const rows = await this.#tables.select<{ key: Buffer; id: Buffer; started_ms: number }>(call, {
        text: `select key, id, started_ms from ${this.#access.place.schema}.blob_uploads
where key >= $1 and key < $1 || decode('ff', 'hex') order by key, started_ms`,
        values: [Buffer.from(checkBlobKey(prefix, 'prefix', true))],
      })
      return rows.map((row) => ({
        key: row.key.toString(),
        id: row.id.toString(),
        startedMs: row.started_ms,
      }))
    })
  }

  raiseFence(fence: BlobFence, options: CallOptions = {}): Promise<void> {
    return this.#calls.run(options, async (call) => {
      checkFence(fence)
      const raises = true
      const reply = await this.#tables.change(call, 'blob_fence', [
        Buffer.from(fence.name),
        fence.token,
        raises,
      ])
      assertAccepted(reply, fence.name, { fence })
    })
  }

  async close(): Promise<void> {
    this.#closing.abort()
    await this.#calls.close()
  }

  async #find(call: BlobCall, key: string): Promise<BlobRow | undefined> {
    const text = `select * from ${this.#access.place.schema}.blob_keys where key = $1`
    return (await this.#tables.select<BlobRow>(call, { text, values: [Buffer.from(checkBlobKey(key))] }))[0]
  }

  async #findUpload(call: BlobCall, upload: UploadName): Promise<UploadRow> {
    const { schema } = this.#access.place
    const text = `select attributes, (select coalesce(json_agg(p order by number), '[]') from (
  select number, size, etag, modified_ms as "modifiedMs", content from ${schema}.blob_parts where upload = $2
) p) as parts from ${schema}.blob_uploads where key = $1 and id = $2`
    const [row] = await this.#tables.select<UploadRow>(call, { text, values: namesOf(upload) })
    if (row === undefined) throw noSuchUpload(upload.id)
    return row
  }
}

/** The leading arguments of the SQL functions that change a blob: its key and the conditions. */
function targetOf(key: string, { ifMatch, ifAbsent }: BlobConditions): unknown[] {
  checkConditions({ ifMatch, ifAbsent })
  return [Buffer.from(checkBlobKey(key)), ifMatch && Buffer.from(ifMatch), ifAbsent === true]
}

/** An upload's key and id, as SQL arguments. */
function namesOf(upload: UploadName): Buffer[] {
  const key = checkBlobKey(upload?.key)
  if (typeof upload.id !== 'string') throw noSuchUpload(upload.id)
  return [Buffer.from(key), Buffer.from(upload.id)]
}

function assertAccepted(
  { refused, etag, token = 0 }: ChangeReply,
  key: string,
  options: PutBlobOptions,
): void {
  if (refused === 'condition') assertConditions(key, etag ?? undefined, options)
  if (refused === 'fence') throw staleFence(options.fence as BlobFence, token, { token })
}

const bytesOf = (attributes: BlobAttributes): Buffer => Buffer.from(JSON.stringify(attributes))
const attributesOf = (bytes: Buffer): BlobAttributes => JSON.parse(bytes.toString()) as BlobAttributes

function infoOf({ key, size, etag, modified_ms, attributes }: BlobRow): BlobInfo {
  return {
    key: key.toString(),
    size,
    etag: etag as string,
    modifiedMs: modified_ms,
    ...attributesOf(attributes),
  }
}
