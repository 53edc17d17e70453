import { type ByteString, byteStringFromBytes, prefixEnd } from '../../core/base/bytes.ts'
import type { KeyRange } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { isInRange, rangeEnd } from '../../core/model/key-space.ts'
import { type ChangeNotices, FollowedAddresses } from '../polling/change-notices.ts'
import type { ListenerEvents } from '../polling/server.ts'
import { bufferOf } from './command-args.ts'
import type { ClientFactory } from './library.ts'
import { Link, subscribeIfAllowed } from './link.ts'
import type { Place } from './place.ts'
import { keysFollow, maxDepth } from './scripts/announcing.ts'

export interface RedisNoticesOptions {
  readonly world: World
  readonly factory: ClientFactory
  readonly place: Place
  readonly timeoutMs: number
  /** A Cluster node cannot count the subscribers on other nodes, so its clients all use the common channel. */
  readonly isCluster: boolean
}

/**
 * Subscribes to one channel for each watched key or folder, so that a client is woken only by changes that concern
 * it. `scripts/announcing.ts` publishes the notices.
 */
export class RedisNotices implements ChangeNotices {
  readonly #options: RedisNoticesOptions
  readonly #addresses = new FollowedAddresses()
  #ranges: readonly KeyRange[] = []
  /** Absent while the client has only the common channel. */
  #link: Link | undefined

  constructor(options: RedisNoticesOptions) {
    this.#options = options
  }

  listen({ listening, heard, broken }: ListenerEvents): () => void {
    const { world, factory, place, timeoutMs, isCluster } = this.#options
    const client = factory()
    const link = new Link(world, client, timeoutMs / 2)
    client.on('end', broken)
    client.on('messageBuffer', (_, notice) => {
      if (this.#concerns(notice as Buffer)) heard(notice as Buffer)
    })
    const start = async (): Promise<void> => {
      await link.connect()
      await link.command('subscribe', [place.channel])
      if (isCluster || !(await subscribeIfAllowed(link, `${place.channel}+`))) return
      this.#addresses.clear()
      this.#link = link
    }
    start().then(() => listening(), broken)
    return () => link.abandon(new Error('the Redis subscription was closed'))
  }

  follow(ranges: readonly KeyRange[]): Promise<void> | undefined {
    const { world, place } = this.#options
    const link = this.#link
    this.#ranges = ranges
    if (link?.isOver !== false) return undefined
    const change = this.#addresses.update(ranges.map(addressOf), world.clock.monotonicMs())
    if (change === undefined) return undefined
    const send = async (command: string, addresses: readonly string[]): Promise<void> => {
      const channels = addresses.map((address) => bufferOf(`${place.channel}:${address}`))
      if (channels.length > 0) await link.command(command, channels)
    }
    return send('subscribe', change.added)
      .then(() => send('unsubscribe', change.dropped))
      .catch((error: Error) => link.abandon(error))
  }

  /** Whether a notice may concern a watched range. It lists keys, each after its length in four bytes, or else none. */
  #concerns(notice: Buffer): boolean {
    if (notice[0] !== keysFollow) return true
    for (let at = 1; at + 4 <= notice.length;) {
      const end = at + 4 + notice.readUInt32BE(at)
      const key = byteStringFromBytes(notice.subarray(at + 4, end))
      if (this.#ranges.some((range) => isInRange(key, range.key, rangeEnd(range)))) return true
      at = end
    }
    return false
  }
}

/** The channel address for a range: its single key, or else the deepest folder that holds the whole range. */
export function addressOf({ key, end }: KeyRange): ByteString {
  if (end === undefined) return key
  let folder = ''
  for (let depth = 0; end !== null && depth < maxDepth; depth++) {
    const deeper = key.slice(0, key.indexOf('/', folder.length) + 1)
    if (deeper === '' || end > (prefixEnd(deeper) as ByteString)) break
    folder = deeper
  }
  return folder
}
