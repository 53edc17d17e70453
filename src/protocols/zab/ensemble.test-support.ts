import { SeededRandom } from '../../testing/world/seeded-random.ts'
import { ManualMember } from '../manual-member.test-support.ts'
import type { Configuration, Message, NodeId, RaftOptions } from '../raft/types.ts'
import { decodeFrame } from './codec.ts'
import type { Frame } from './packets.ts'
import { Zab } from './zab.ts'

export interface Sent {
  readonly from: NodeId
  readonly to: NodeId
  readonly kind: Frame['kind'] | Message['type']
  readonly frame: Frame | undefined
  readonly message: Message
}

export const heartbeatMs = 100
export const electionTimeoutMs = 1_000

type Server = ManualMember<Zab>

/** Machines whose messages and writes take no time, unless a test holds them back. */
export class Ensemble {
  readonly options: Partial<RaftOptions>
  readonly random = new SeededRandom(1)
  readonly servers: Server[] = []
  nowMs = 0
  /** All that has left a member. */
  sent: Sent[] = []
  /** Such messages go to `withheld`, and arrive only if the test delivers them. */
  withholds: (sent: Sent) => boolean = () => false
  withheld: Sent[] = []
  readonly #queue: Sent[] = []

  constructor(size: number, options: Partial<RaftOptions> = {}) {
    this.options = { heartbeatMs, electionTimeoutMs, ...options }
    const voters = Array.from({ length: size }, (_, at) => at + 1)
    for (const _ of voters) this.add({ voters })
  }

  /** The member with the highest id leads epoch 1, and all follow it. */
  static established(size: number, options: Partial<RaftOptions> = {}): Ensemble {
    const ensemble = new Ensemble(size, options)
    ensemble.pass(heartbeatMs)
    ensemble.sent = []
    return ensemble
  }

  get leaders(): NodeId[] {
    return this.servers
      .filter(({ isUp, machine }) => isUp && machine.standing().role === 'leader')
      .map(({ id }) => id)
  }

  add(configuration: Configuration = { voters: [] }): Server {
    const id = this.servers.length + 1
    const server = new ManualMember(id, configuration, {
      disk: 'zab',
      make: (restored, nowMs) => new Zab({ ...this.options, id }, restored, this.random, nowMs),
      nowMs: () => this.nowMs,
      send: (message) => this.send(message),
    })
    this.servers.push(server)
    return server
  }

  at(id: NodeId): Server {
    return this.servers[id - 1] as Server
  }

  send(message: Message): void {
    const frame = message.type === 'protocol' ? decodeFrame(message.data) : undefined
    const sent = { from: message.from, to: message.to, kind: frame?.kind ?? message.type, frame, message }
    this.sent.push(sent)
    if (this.withholds(sent)) this.withheld.push(sent)
    else this.#queue.push(sent)
  }

  deliver(...all: readonly Sent[]): void {
    this.#queue.push(...all)
    this.run()
  }

  /** Mends the network, and delivers what it has held back. */
  release(): void {
    this.withholds = () => false
    this.deliver(...this.withheld.splice(0))
  }

  /** Mends the network. What it has held back is lost. */
  heal(): void {
    this.withheld = []
    this.release()
  }

  isolate(...ids: NodeId[]): void {
    this.withholds = ({ from, to }) => ids.includes(from) !== ids.includes(to)
  }

  /** The others learn at once that its process is gone. */
  kill(id: NodeId): void {
    this.at(id).isUp = false
    for (const server of this.servers) server.step({ type: 'peerUnreachable', peer: id, isGone: true })
    this.run()
  }

  /** Until nothing is left to deliver or to write. */
  run(): void {
    do {
      for (let sent = this.#queue.shift(); sent !== undefined; sent = this.#queue.shift())
        this.at(sent.to).step({ type: 'receive', message: sent.message })
    } while (this.servers.some((server) => server.isUp && !server.isDiskStalled && server.write(1)))
  }

  pass(durationMs: number): void {
    const endMs = this.nowMs + durationMs
    for (this.run(); ; this.nowMs += 10) {
      for (const server of this.servers)
        if (server.machine.nextDeadlineMs <= this.nowMs) server.step({ type: 'tick' })
      this.run()
      if (this.nowMs >= endMs) return
    }
  }

  /** The kinds of all that passed between the two, without notifications and pings. */
  dialogue(a: NodeId, b: NodeId): string[] {
    return this.sent
      .filter(({ from, to }) => (from === a && to === b) || (from === b && to === a))
      .map(({ kind }) => kind)
      .filter((kind) => !['NOTIFICATION', 'PING', 'PONG'].includes(kind))
  }
}
