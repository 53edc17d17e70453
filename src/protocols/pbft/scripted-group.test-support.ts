import { bytesFromText } from '../../core/base/bytes.ts'
import { cheapKeyring } from '../../testing/consensus/pbft-keys.ts'
import { SeededRandom } from '../../testing/world/seeded-random.ts'
import type { MachineEvent } from '../machine.ts'
import { ManualMember } from '../manual-member.test-support.ts'
import type { Message, NodeId } from '../raft/types.ts'
import { Authenticator, peek } from './authenticator.ts'
import { encode } from '../../core/contracts/binary-format.ts'
import { startOf } from './journal.ts'
import {
  type Certificate,
  type Claim,
  type Kind,
  type MessageOf,
  messageFormat,
  type Operation,
  type PbftMessage,
  type Position,
  type Votes,
} from './messages.ts'
import { Pbft } from './pbft.ts'
import type { PbftOptions } from './replica.ts'
import { chain } from './slot-log.ts'
import { statements } from './statements.ts'

export const timeoutMs = 1_000

export function command(view: number, text: string): Operation {
  return { view, kind: 'command', data: bytesFromText(text), client: undefined }
}

/** Replicas whose messages and writes take no time. The test can speak for any of them, and so play a liar. */
export class ScriptedGroup {
  nowMs = 0
  /** Sees each message of the protocol on its way. */
  isLost: (from: NodeId, to: NodeId, message: PbftMessage) => boolean = () => false
  /** Changes a snapshot on its way. */
  snapshotOf: (from: NodeId, data: Uint8Array) => Uint8Array = (_, data) => data
  /** Called when a received snapshot is durable, before the replica hears of it. */
  received: (id: NodeId) => void = () => {}
  readonly sent: { readonly from: NodeId; readonly to: NodeId; readonly message: PbftMessage }[] = []
  readonly #voters: readonly NodeId[]
  readonly #options: Partial<PbftOptions>
  readonly #replicas = new Map<NodeId, ManualMember<Pbft>>()
  readonly #due: (() => void)[] = []
  readonly #random = new SeededRandom(1)
  #lastId = 0

  /** Replica 1 is the primary of view 1, whose null request is executed as slot 1. */
  constructor(size = 4, options: Partial<PbftOptions> = {}) {
    this.#voters = Array.from({ length: size }, (_, i) => i + 1)
    this.#options = options
    for (const id of this.#voters) this.#replicas.set(id, this.#make(id))
    this.run(300)
    this.sent.length = 0
  }

  at(id: NodeId): ManualMember<Pbft> {
    return this.#replicas.get(id) as ManualMember<Pbft>
  }

  /** With what its disk holds. */
  start(id: NodeId): void {
    this.at(id).restart()
  }

  stop(...ids: NodeId[]): void {
    for (const id of ids) this.at(id).isUp = false
  }

  run(ms: number, each?: () => void): void {
    for (const endMs = this.nowMs + ms; this.nowMs < endMs;) {
      this.nowMs += 100
      each?.()
      for (const id of this.#voters) this.step(id, { type: 'tick' })
    }
  }

  /** With all that follows from it at once. */
  step(id: NodeId, event: MachineEvent): void {
    this.at(id).step(event)
    for (let next = this.#due.shift(); next !== undefined; next = this.#due.shift()) next()
  }

  propose(id: NodeId, ...texts: string[]): void {
    this.step(id, { type: 'propose', id: ++this.#lastId, data: texts.map(bytesFromText) })
  }

  commandsOf(...ids: NodeId[]): string[] {
    return ids.map((id) => this.at(id).commands.join(' '))
  }

  viewsOf(...ids: NodeId[]): number[] {
    return ids.map((id) => this.at(id).machine.status().term)
  }

  sentBy<Given extends Kind>(id: NodeId, kind: Given): MessageOf<Given>[] {
    return this.sent.flatMap(({ from, message }) =>
      from === id && message.kind === kind ? [message as unknown as MessageOf<Given>] : [],
    )
  }

  keysOf(id: NodeId): Authenticator {
    return new Authenticator(id, this.#voters, cheapKeyring(id, this.#voters))
  }

  seal(from: NodeId, to: NodeId, message: PbftMessage): Message {
    return {
      type: 'protocol',
      from,
      to,
      term: 0,
      data: this.keysOf(from).seal(to, encode(messageFormat, message)),
    }
  }

  say(from: NodeId, to: NodeId, message: PbftMessage): void {
    this.step(to, { type: 'receive', message: this.seal(from, to, message) })
  }

  votes(signers: readonly NodeId[], statement: Uint8Array): Votes {
    return signers.map((signer) => ({ signer, signature: this.keysOf(signer).sign(statement) }))
  }

  certificate(claim: Claim, signers: readonly NodeId[]): Certificate {
    return { claim, votes: this.votes(signers, statements.prepare(claim)) }
  }

  request(id: NodeId, operation: Operation, timestamp: number): Operation {
    const signature = this.keysOf(id).sign(statements.request(operation, id, timestamp))
    return { ...operation, client: { id, timestamp, signature } }
  }

  /** In the log of replica `id`; default: at its end. */
  positionOf(id: NodeId, index = this.at(id).machine.status().lastIndex): Position {
    const { digest } = startOf({ index, term: 0, configuration: this.at(id).machine.configurationAt(index) })
    return { index, digest }
  }

  prePrepare(view: number, after: Position, operations: readonly Operation[]): MessageOf<'pre-prepare'> {
    const { index, digest } = chain(after, operations).at(-1) as Position
    return { kind: 'pre-prepare', view, index, digest, operations }
  }

  #make(id: NodeId): ManualMember<Pbft> {
    const options = { ...this.#options, id, keyring: cheapKeyring(id, this.#voters) }
    const initial = { voters: this.#voters }
    return new ManualMember(id, initial, {
      disk: 'pbft',
      isDiskInstant: true,
      make: (restored, nowMs) => new Pbft(options, restored, this.#random, nowMs),
      nowMs: () => this.nowMs,
      send: (message) => this.#send(message),
      forgeSnapshot: (data) => this.snapshotOf(id, data),
      defer: (event) => {
        if (event.type === 'snapshotInstalled') this.received(id)
        this.#later(id, event)
      },
    })
  }

  #send(sealed: Message): void {
    const { from, to } = sealed
    if (sealed.type === 'protocol') {
      const message = peek(sealed.data)
      this.sent.push({ from, to, message })
      if (this.isLost(from, to, message)) return
    }
    this.#later(to, { type: 'receive', message: sealed })
  }

  #later(id: NodeId, event: MachineEvent): void {
    this.#due.push(() => this.at(id).step(event))
  }
}
