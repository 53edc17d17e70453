import { Readable } from 'node:stream'
import type { UploadName } from '../../core/contracts/blobs.ts'
import { asAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { JobStep } from '../../core/contracts/job-store.ts'
import type { Store, WatchRequest } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import type { MessageSocket } from '../../world/owner-socket.ts'
import {
  type Contracts,
  decode,
  type Description,
  encode,
  type Items,
  lineOpening,
  ownerProtocol,
  type OwnerRequest,
  plainMethods,
  receiveItems,
  sendItems,
  type Target,
} from './owner-protocol.ts'
import { ServedLine } from './served-line.ts'

interface Call {
  readonly args: readonly unknown[]
  readonly options: { readonly signal: AbortSignal }
  readonly body: AsyncIterable<Uint8Array>
}

type Handler<Contract> = (contract: Contract, call: Call) => Items | Promise<Items>

/** A listener that falls further behind is disconnected. */
const maxNotices = 1_000

/** The methods whose arguments or results are more than plain data. */
const handlers: { readonly [Each in Target]: Readonly<Record<string, Handler<Contracts[Each]>>> } = {
  store: { watch: (store, { options }) => store.watch(options as WatchRequest) },
  broadcast: {
    listen: (broadcast, { options }) => notices((hear) => broadcast.listen(hear), options.signal),
  },
  jobs: {
    run: async (jobs, { args: [steps], options }) => [
      (await jobs.run(steps as JobStep[], options)).map((reply) =>
        reply.refused === 'error' ? { ...reply, error: asAlthingError(reply.error).toJSON() } : reply,
      ),
    ],
    events: (jobs, { args: [queue], options }) => jobs.events(queue as string, options),
    listen: (jobs, { args: [queue, worker], options }) =>
      notices(
        async (hear) => jobs.listen(queue as string, hear, worker as string | undefined),
        options.signal,
      ),
  },
  log: {},
  blobs: {
    put: async (blobs, { args: [key], body, options }) => [await blobs.put(key as string, body, options)],
    putPart: async (blobs, { args: [upload, number], body, options }) => [
      await blobs.putPart(upload as UploadName, number as number, body, options),
    ],
    async *get(blobs, { args: [key], options }) {
      const { info, body } = await blobs.get(key as string, options)
      yield info
      yield* body
    },
  },
}

/** Answers other processes' calls on a store that this process owns. */
export class OwnerServer {
  readonly #store: Store
  readonly #world: World
  readonly #lines = new Set<ServedLine>()
  #isDraining = false
  readonly #clients = new Map<Target, Promise<{ close(): Promise<void> } | undefined>>()

  constructor(store: Store, world: World) {
    this.#world = world
    this.#store = store
  }

  /** Rejects if the connection breaks. */
  async serve(socket: MessageSocket): Promise<void> {
    const { value } = await socket.messages.next()
    if (value === undefined) return
    try {
      const request = decode(value) as OwnerRequest
      if (this.#isDraining) throw refusal('closed', 'the store is closing')
      if (request[0] === ownerProtocol && request[2] === lineOpening[2]) return await this.#serveLine(socket)
      await sendItems(socket, await this.#answer(request, socket.closed, receiveItems(socket)))
    } catch (error) {
      await socket.send(encode(['error', asAlthingError(error).toJSON()]))
    }
    // The client closes first. If it is still sending a body, a reset would lose the answer.
    while ((await socket.messages.next()).done !== true);
  }

  /** Hands the processes that share the folder over to its next owner. The store must still work meanwhile. */
  drain(): Promise<unknown> | undefined {
    this.#isDraining = true
    if (this.#lines.size === 0) return undefined
    return Promise.allSettled([...this.#lines].map((line) => line.drain(this.#world)))
  }

  async close(): Promise<void> {
    await Promise.allSettled([...this.#clients.values()].map(async (client) => await (await client)?.close()))
  }

  async #serveLine(socket: MessageSocket): Promise<void> {
    const line = new ServedLine(socket, (request, signal) => this.#answer(request, signal))
    this.#lines.add(line)
    await line.ended.finally(() => this.#lines.delete(line))
  }

  /**
   * Calls the method: through its handler if it has one, and else directly. `describe` lists what the target offers.
   */
  async #answer(
    [version, target, method, args, given]: OwnerRequest,
    signal?: AbortSignal,
    body?: AsyncIterable<unknown>,
  ): Promise<Items> {
    const contract =
      version === ownerProtocol && Object.hasOwn(handlers, target) ? await this.#open(target) : undefined
    if (contract === undefined) throw unsupported(target, method)
    const options = { ...given, signal }
    if (Object.hasOwn(handlers[target], method)) {
      return await (handlers[target][method] as Handler<object>)(contract, { args, options, body } as Call)
    }
    const methods = Object.keys(plainMethods[target]).filter((name) => name in contract)
    if (methods.includes(method))
      return [await Reflect.apply(Reflect.get(contract, method), contract, [...args, options])]
    if (method !== 'describe') throw unsupported(target, method)
    const { capabilities, atomicJobsMax, isBesideKeys } = contract as Record<string, unknown>
    return [{ fields: { capabilities, atomicJobsMax, isBesideKeys }, methods } satisfies Description]
  }

  async #open(target: Target): Promise<object | undefined> {
    const store = this.#store
    if (target === 'store') return store
    if (target === 'broadcast') return store.broadcast
    const opener = ({ jobs: 'openJobs', log: 'openLog', blobs: 'openBlobs' } as const)[target]
    const client = this.#clients.getOrInsertComputed(target, () => Promise.resolve(store[opener]?.()))
    return await client.catch((error: unknown) => {
      this.#clients.delete(target)
      throw error
    })
  }
}

/** Yields a first item that confirms the subscription, and then each notice. */
async function* notices(
  listen: (hear: (notice: unknown) => void) => Promise<() => void>,
  signal: AbortSignal,
): AsyncGenerator<unknown> {
  const heard = new Readable({ objectMode: true, highWaterMark: maxNotices, read: () => {}, signal })
  heard.on('error', () => {})
  const tooSlow = `a client of the data folder's control socket reads too slowly, and is ${maxNotices} messages behind`
  const stop = await listen((notice) => {
    if (!heard.push(notice)) heard.destroy(refusal('overloaded', tooSlow))
  })
  try {
    yield true
    yield* heard
  } finally {
    stop()
  }
}

function unsupported(target: string, method: string): Error {
  return refusal(
    'incompatible-peer',
    `the process that owns the folder does not support ${target}.${method}: use the althing command of its version`,
  )
}
