import type { Socket } from 'node:net'
import type { CallerOrigin } from '../../cluster/access/access-control.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import { errorText } from '../../core/base/error-text.ts'
import { TokenBucket } from '../../core/base/token-bucket.ts'
import type { WatchEvent } from '../../core/contracts/store.ts'
import type { Timer } from '../../core/contracts/world.ts'
import { eventKey } from '../../core/model/key-space.ts'
import type { EndpointListener } from '../endpoints/endpoint-listener.ts'
import type { EndpointHost, EndpointServer } from '../endpoints/endpoint-host.ts'
import { ChangeFeed, isIn } from './change-feed.ts'
import { Connection } from './connection.ts'
import type { EndpointParts } from './endpoint-parts.ts'
import { answerWord } from './four-letter-words.ts'
import { sessionsPrefix } from './session.ts'
import { Sessions } from './sessions.ts'
import { Traffic } from './traffic.ts'
import { WatchTable } from './watch-table.ts'
import { changesOf, znodeKeys } from './znodes-changes.ts'
import { Znodes } from './znodes.ts'

const checkEveryMs = 200
/** Clients stay connected through an election. After this long without a leader, they should try another node. */
const maxLeaderlessMs = 2_500

/** Serves ZooKeeper's client protocol. Rejects with `unavailable` when the address is taken. */
export async function startZooKeeperEndpoint(
  endpointHost: EndpointHost,
  listen: string,
): Promise<EndpointServer> {
  const endpoint = new ZooKeeperEndpoint(endpointHost)
  try {
    await endpoint.listen(listen)
    return endpoint
  } catch (error) {
    await endpoint.close()
    throw error
  }
}

/** Holds the connections of one node, and passes each change of the store on to their sessions and watches. */
class ZooKeeperEndpoint implements EndpointServer, EndpointParts {
  readonly endpointHost: EndpointHost
  readonly znodes: Znodes
  readonly feed: ChangeFeed
  readonly sessions: Sessions
  readonly watches = new WatchTable()
  readonly traffic = new Traffic()
  readonly anonymousSessions = new TokenBucket({ tokensMax: 10_000, tokensPerMs: 0.1 })
  readonly connections = new Set<Connection>()
  isReadOnly = false
  readonly #stopAccessListener: () => void
  #listener: EndpointListener | undefined
  #timer: Timer | undefined
  #leaderSeenMs: number

  constructor(endpointHost: EndpointHost) {
    this.endpointHost = endpointHost
    this.#leaderSeenMs = endpointHost.world.clock.monotonicMs()
    this.znodes = new Znodes(endpointHost)
    this.feed = new ChangeFeed(endpointHost.node.host, {
      needs: [prefixRange(sessionsPrefix), znodeKeys],
      changed: (events) => this.#changed(events),
      missed: (cause) => this.#missed(cause),
    })
    this.sessions = new Sessions(endpointHost, this.feed)
    this.#stopAccessListener = endpointHost.node.access.onChange(() => {
      for (const each of this.connections) if (each.conversation?.caller.isOutdated === true) each.end()
    })
  }

  get address(): string {
    return this.#listener?.address ?? ''
  }

  async listen(address: string): Promise<void> {
    this.#listener = await this.endpointHost.listen(address, (socket, origin) => this.#accept(socket, origin))
    this.#check()
  }

  answerWord(word: string, isAdmin: boolean): string | undefined {
    return answerWord(this, word, isAdmin)
  }

  async close(): Promise<void> {
    this.#timer?.cancel()
    this.#stopAccessListener()
    for (const connection of this.connections) connection.end()
    this.sessions.close()
    this.feed.close()
    this.znodes.close()
    await this.#listener?.close()
  }

  #accept(socket: Socket, origin: CallerOrigin): void {
    const connection = new Connection(this, socket, origin)
    this.connections.add(connection)
    socket.on('close', () => this.connections.delete(connection))
  }

  #check(): void {
    const { world, node } = this.endpointHost
    const nowMs = world.clock.monotonicMs()
    const knowsLeader = node.copies.size > 0 && node.host.group.leader !== 0
    if (knowsLeader) this.#leaderSeenMs = nowMs
    this.isReadOnly = nowMs - this.#leaderSeenMs > maxLeaderlessMs
    for (const connection of this.connections) connection.check(nowMs)
    this.#timer = world.timers.after(checkEveryMs, () => this.#check())
  }

  #changed(events: readonly WatchEvent[]): void {
    // Sessions go first, so that a client whose session has ended does not hear of its successor.
    for (const event of events) if (eventKey(event).startsWith(sessionsPrefix)) this.sessions.follow(event)
    if (this.watches.size === 0) return
    for (const change of changesOf(events.filter((event) => isIn(znodeKeys, event))))
      this.watches.fire(change)
  }

  /** Disconnects all clients. They come back and set their watches again, which sends them what they missed. */
  #missed(cause: unknown): void {
    if (this.connections.size === 0) return
    const message =
      'ZooKeeper clients missed changes and must reconnect; closing their connections so that they restore their watches'
    this.endpointHost.world.logger.log('warn', message, { reason: errorText(cause) })
    for (const connection of this.connections) connection.cut()
  }
}
