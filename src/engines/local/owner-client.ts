import { resolve } from 'node:path'
import { anySignal } from '../../core/base/any-signal.ts'
import type { BlobInfo, Blobs } from '../../core/contracts/blobs.ts'
import { type ErrorJson, errorFromJson } from '../../core/contracts/errors.ts'
import type {
  JobEventBatch,
  JobEventsOptions,
  JobStepReply,
  JobStore,
} from '../../core/contracts/job-store.ts'
import type {
  Broadcast,
  CallOptions,
  Store,
  Watch,
  WatchBatch,
  WatchRequest,
} from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { dialOwner } from '../../world/owner-socket.ts'
import { storeDirectory } from '../open/data-folder.ts'
import { OwnerLink, type Sharing } from './owner-link.ts'
import { type Contracts, type Description, plainMethods, type Target } from './owner-protocol.ts'
import { chunksOf } from '../../core/contracts/blob-arguments.ts'

/**
 * Connects a command to a `file:` store through its owner: the process that has it open. Returns `undefined` if there
 * is none. Watches end with `unavailable` when that process stops; later calls reach its successor.
 */
export async function connectToOwner(world: World, folder: string): Promise<Store | undefined> {
  const directory = resolve(folder, storeDirectory)
  const socket = await dialOwner(directory)
  if (socket === undefined) return undefined
  socket.close()
  return await storeThrough(world, directory)
}

export async function storeThrough(world: World, directory: string, sharing?: Sharing): Promise<Store> {
  const links = new Set<OwnerLink>()
  async function open<Each extends Target>(
    target: Each,
    more?: (link: OwnerLink) => Partial<Contracts[Each]>,
  ): Promise<Contracts[Each]> {
    const link = new OwnerLink(world, directory, target, sharing)
    const { fields, methods } = await link.call<Description>('describe', [])
    const plain = Object.entries(plainMethods[target] as Record<string, number>)
      .filter(([name]) => methods.includes(name))
      .map(([name, length]) => [name, plainMethod(link, name, length)])
    links.add(link)
    const close = async (): Promise<void> => {
      for (const each of target === 'store' ? links : [link]) each.close()
      links.delete(link)
    }
    return { ...fields, ...Object.fromEntries(plain), ...more?.(link), close } as Contracts[Each]
  }
  const broadcast = await open('broadcast', broadcastMethods)
  return await open('store', (link) => ({
    broadcast,
    watch: (request) => watchThrough(link, request),
    openJobs: () => open('jobs', jobMethods),
    openLog: () => open('log'),
    openBlobs: () => open('blobs', blobMethods),
  }))
}

/** Forwards a method that takes `length` arguments before its options. */
function plainMethod(link: OwnerLink, name: string, length: number) {
  return (...given: unknown[]) => {
    const args = Array.from({ length }, (_, i) => given[i])
    return link.call(name, args, given[length] as CallOptions)
  }
}

function watchThrough(link: OwnerLink, request: WatchRequest): Watch {
  const closed = new AbortController()
  const signal = anySignal([closed.signal, request.signal])
  let seen: number | undefined
  const position = () => ({ ...request, signal, ...(seen !== undefined && { fromRevision: seen + 1 }) })
  async function* batches(): AsyncGenerator<WatchBatch> {
    for await (const batch of link.resumed<WatchBatch>('watch', [], position)) {
      if (batch.kind === 'created' && seen !== undefined) continue
      seen = batch.revision
      yield batch
    }
  }
  return Object.assign(endingAt(signal, batches()), { close: () => closed.abort() })
}

/** Ends a cancelled subscription without an error. */
async function* endingAt<T>(signal: AbortSignal | undefined, items: AsyncIterable<T>): AsyncGenerator<T> {
  try {
    yield* items
  } catch (error) {
    if (signal?.aborted !== true) throw error
  }
}

function broadcastMethods(link: OwnerLink): Partial<Broadcast> {
  return {
    listen: async (hear) => {
      const { ready, stop } = link.listen([], hear)
      await ready.catch((error: unknown) => {
        stop()
        throw error
      })
      return stop
    },
  }
}

function jobMethods(link: OwnerLink): Partial<JobStore> {
  return {
    run: async (steps, options) =>
      (await link.call<JobStepReply[]>('run', [steps], options)).map((reply) =>
        reply.refused === 'error'
          ? { ...reply, error: errorFromJson(reply.error as unknown as ErrorJson) }
          : reply,
      ),
    events: (queue, options) => endingAt(options.signal, eventsThrough(link, queue, options)),
    listen: (queue, hear, worker) => {
      // Jobs may have arrived while nobody listened.
      const { ready, stop } = link.listen(worker === undefined ? [queue] : [queue, worker], hear, () =>
        hear('work'),
      )
      ready.catch(() => {})
      return stop
    },
  }
}

async function* eventsThrough(
  link: OwnerLink,
  queue: string,
  options: JobEventsOptions,
): AsyncGenerator<JobEventBatch> {
  let { after } = options
  let isWatching = false
  for await (const batch of link.resumed<JobEventBatch>('events', [queue], () => ({ ...options, after }))) {
    if (batch.kind === 'watching' && isWatching) continue
    isWatching = true
    after = batch.kind === 'events' ? (batch.events.at(-1)?.position ?? after) : batch.position
    yield batch
  }
}

function blobMethods(link: OwnerLink): Partial<Blobs> {
  return {
    put: async (key, body, options) => await link.call('put', [key], options, chunksOf(body)),
    putPart: async (upload, number, body, options) =>
      await link.call('putPart', [upload, number], options, chunksOf(body)),
    get: async (key, options = {}) => {
      const body = link.stream<Uint8Array>('get', [key], options)
      return { info: (await body.next()).value as unknown as BlobInfo, body }
    },
  }
}
