// Several processes of one machine on one `file:` folder. The process that holds the folder's lock is its owner, and
// runs the store. The others are guests, and call the owner. When the owner ends, the first guest to get the lock
// starts the store, and from then on calls itself.
import { resolve } from 'node:path'
import { isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Store } from '../../core/contracts/store.ts'
import { pause } from '../../core/contracts/waiting.ts'
import type { World } from '../../core/contracts/world.ts'
import { dialOwner, type MessageSocket } from '../../world/owner-socket.ts'
import { storeDirectory } from '../open/data-folder.ts'
import { CallLine } from './call-line.ts'
import { storeThrough } from './owner-client.ts'
import { renewalEntry } from './renewal-thread.ts'

/** An owner listens only once it has read its log, and a closing one still holds the lock for a moment. */
const maxOwnerWaitMs = 60_000
const retryMs = 50

/** Opens the folder as its owner, or else as a guest. `own` rejects with `conflict` while it has another owner. */
export async function openSharedFolder(
  world: World,
  folder: string,
  own: () => Promise<Store>,
): Promise<Store> {
  const directory = resolve(folder, storeDirectory)
  const untilMs = world.clock.monotonicMs() + maxOwnerWaitMs
  for (;;) {
    try {
      return await own()
    } catch (error) {
      if (!isLocked(error)) throw error
      const socket = await dialOwner(directory)
      socket?.close()
      if (socket !== undefined) return await joinAsGuest(world, directory, own)
      if (world.clock.monotonicMs() > untilMs) throw error
      await pause(world, retryMs)
    }
  }
}

async function joinAsGuest(world: World, directory: string, own: () => Promise<Store>): Promise<Store> {
  const succession = new Succession(world, directory, own)
  const dial = (): Promise<MessageSocket | undefined> => succession.dial()
  const line = new CallLine(world, dial)
  const close = async (): Promise<void> => {
    line.close()
    await succession.close()
  }
  try {
    const store = await storeThrough(world, directory, { line, dial })
    const renewal = { entry: renewalEntry, engine: { directory } }
    return { ...store, renewal, close: () => store.close().then(close) }
  } catch (error) {
    await close()
    if (!isAlthingError(error, 'incompatible-peer')) throw error
    const problem = `${directory} is in use by a process whose version of Althing cannot share it: stop that first`
    throw refusal('conflict', problem)
  }
}

/** Connects a guest to whichever process owns the folder, and makes the guest the owner if none does. */
class Succession {
  readonly #world: World
  readonly #directory: string
  readonly #own: () => Promise<Store>
  /** Pending while this process tries to become the owner. It stays if that has succeeded. */
  #owned: Promise<Store | undefined> | undefined
  #isClosed = false

  constructor(world: World, directory: string, own: () => Promise<Store>) {
    this.#world = world
    this.#directory = directory
    this.#own = own
  }

  /** Resolves with `undefined` while another process is starting or closing the store. */
  async dial(): Promise<MessageSocket | undefined> {
    const socket = await dialOwner(this.#directory)
    if (socket !== undefined || this.#isClosed) return socket
    this.#owned ??= this.#takeOver()
    return (await this.#owned) && (await dialOwner(this.#directory))
  }

  async close(): Promise<void> {
    this.#isClosed = true
    await (await this.#owned?.catch(() => undefined))?.close()
  }

  async #takeOver(): Promise<Store | undefined> {
    try {
      const store = await this.#own()
      this.#world.logger.log('info', 'this process now owns the shared data folder', {
        folder: this.#directory,
      })
      return store
    } catch (error) {
      this.#owned = undefined
      if (isLocked(error)) return undefined
      throw error
    }
  }
}

/** The lock's error names its holder. A folder that belongs to a cluster's node is a `conflict` too. */
function isLocked(error: unknown): boolean {
  return isAlthingError(error, 'conflict') && error.details?.['pid'] !== undefined
}
