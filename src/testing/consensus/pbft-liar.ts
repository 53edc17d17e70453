import type { GroupMachine, MachineEffect, MachineEvent, Standing } from '../../protocols/machine.ts'
import { type Authenticator, peek } from '../../protocols/pbft/authenticator.ts'
import { encode } from '../../core/contracts/binary-format.ts'
import { messageFormat, type PbftMessage } from '../../protocols/pbft/messages.ts'
import type { Pbft } from '../../protocols/pbft/pbft.ts'
import type { Configuration, Message, NodeId, RaftStatus, SnapshotMeta } from '../../protocols/raft/types.ts'
import { type Lie, type LieName, lies, type Stage } from './pbft-lies.ts'
import type { Plot } from './pbft-plot.ts'

/**
 * A Byzantine PBFT member. An honest replica runs inside it, and its lies change what that replica receives and
 * sends. It may also run a twin: a second replica under the same id, without a disk or a state.
 */
export class Liar implements GroupMachine, Stage {
  readonly id: NodeId
  readonly plot: Plot
  readonly keys: Authenticator
  readonly machine: Pbft
  nowMs = 0
  snapshot: SnapshotMeta | undefined
  readonly #twin: Pbft | undefined
  readonly #lies: readonly Lie[]
  #effects: MachineEffect[] = []

  constructor(id: NodeId, plot: Plot, names: readonly LieName[], make: () => Pbft) {
    this.id = id
    this.plot = plot
    this.keys = plot.keysOf(id)
    this.machine = make()
    this.#twin = plot.hasTwins ? make() : undefined
    this.#lies = names.map((name) => lies[name](this))
  }

  get nextDeadlineMs(): number {
    return this.machine.nextDeadlineMs
  }

  get configuration(): Configuration {
    return this.machine.configuration
  }

  /** Lets the lies act and filter the event, and then steps the honest replica and its twin. */
  step(event: MachineEvent, nowMs: number): readonly MachineEffect[] {
    this.nowMs = nowMs
    this.#effects = []
    if (event.type === 'compacted' || event.type === 'snapshotInstalled') this.snapshot = event.snapshot
    if (event.type === 'tick')
      for (const lie of this.#lies) lie.act?.(this.plot.random.pick(this.plot.honest))
    if (event.type === 'propose' && this.#lies.some((lie) => lie.ignoresProposals)) return []
    if (event.type === 'receive' && !this.#liesLetThrough(event.message)) return this.#effects
    if (this.#isFor(0, event)) {
      for (const effect of this.machine.step(event, nowMs)) {
        if (effect.type === 'send') this.#sendAs(0, effect.message)
        else this.#effects.push(effect)
      }
    }
    if (this.#twin !== undefined && this.#isFor(1, event)) this.#stepTwin(this.#twin, event)
    return this.#effects
  }

  say(to: NodeId, message: PbftMessage): void {
    this.post(this.#seal(to, message))
  }

  post(message: Message): void {
    this.#effects.push({ type: 'send', message, after: 0 })
  }

  status(): RaftStatus {
    return this.machine.status()
  }

  standing(): Standing {
    return this.machine.standing()
  }

  configurationAt(index: number): Configuration {
    return this.machine.configurationAt(index)
  }

  term(index: number): number | undefined {
    return this.machine.term(index)
  }

  snapshotMessage(
    to: NodeId,
    transferId: number,
    snapshot: SnapshotMeta,
    offset: number,
    data: Uint8Array,
    done: boolean,
  ): Message {
    const told = this.#lies.reduce((bytes, lie) => lie.snapshotData?.(bytes) ?? bytes, data)
    return this.machine.snapshotMessage(to, transferId, snapshot, offset, told, done)
  }

  vouchesFor(snapshot: SnapshotMeta, digest: Uint8Array): boolean {
    return this.machine.vouchesFor(snapshot, digest)
  }

  #liesLetThrough(sealed: Message): boolean {
    const message = sealed.type === 'protocol' ? this.keys.open(sealed.from, sealed.data) : undefined
    // Byzantine members do not deceive each other.
    if (message === undefined || this.plot.liars.includes(sealed.from)) return true
    return this.#lies.every((lie) => lie.hear?.(sealed.from, message, sealed) ?? true)
  }

  /** Whether the event goes to this replica: 0 is the honest one inside, and 1 its twin. */
  #isFor(twin: number, event: MachineEvent): boolean {
    const { plot } = this
    if (event.type !== 'receive') return twin === 0 || event.type === 'tick' || event.type === 'propose'
    if (!plot.hasTwins) return true
    const { message } = event
    if (plot.liars.includes(message.from)) return (plot.twinOf.get(message) ?? 0) === twin
    return !plot.areTwinsDeaf || plot.sideOf(message.from, this.nowMs) === twin
  }

  #stepTwin(twin: Pbft, event: MachineEvent): void {
    const twinEvent =
      event.type === 'propose' ? { ...event, data: event.data.map(() => Buffer.from('a twin')) } : event
    for (const effect of twin.step(twinEvent, this.nowMs)) {
      if (effect.type === 'send') this.#sendAs(1, effect.message)
      else if (effect.type === 'persist')
        this.#stepTwin(twin, { type: 'persisted', sequence: effect.sequence })
    }
  }

  #sendAs(twin: number, sealed: Message): void {
    const { plot } = this
    const { to } = sealed
    if (plot.liars.includes(to)) {
      plot.twinOf.set(sealed, twin)
      return this.post(sealed)
    }
    if (plot.hasTwins && plot.sideOf(to, this.nowMs) !== twin) return
    if (sealed.type !== 'protocol' || this.#lies.length === 0) return this.post(sealed)
    const truth = peek(sealed.data)
    let told: PbftMessage | undefined = truth
    for (const lie of this.#lies) if (told !== undefined && lie.tell !== undefined) told = lie.tell(to, told)
    if (told !== undefined) this.post(told === truth ? sealed : this.#seal(to, told))
  }

  #seal(to: NodeId, message: PbftMessage): Message {
    const data = this.keys.seal(to, encode(messageFormat, message))
    return { type: 'protocol', from: this.id, to, term: 0, data }
  }
}
