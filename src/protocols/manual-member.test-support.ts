import { assert } from '../core/base/assert.ts'
import { bytesFromText, textFromBytes } from '../core/base/bytes.ts'
import { HeldMessages } from '../testing/consensus/held-messages.ts'
import { digestOf, MemberDisk } from '../testing/consensus/member-disk.ts'
import type { ConsensusProtocol } from './consensus.ts'
import type { GroupMachine, MachineEffect, MachineEvent } from './machine.ts'
import { isBehind } from './raft/log-position.ts'
import type { Configuration, LogPosition, Message, NodeId, RestoredState, Role } from './raft/types.ts'

export type EffectOf<Type> = Extract<MachineEffect, { type: Type }>

/** What the test of a protocol provides to a member. */
export interface Host<Machine> {
  /** Whose rules the log on the disk follows. */
  readonly disk: ConsensusProtocol
  /** Each `apply` is answered by `applied`. */
  readonly reportsApplied?: boolean
  /** Writes are durable at the end of their step, unless the disk is stalled. */
  readonly isDiskInstant?: boolean
  make(restored: RestoredState, nowMs: number): Machine
  nowMs(): number
  send(message: Message): void
  /** Changes a snapshot before the member sends it. */
  forgeSnapshot?(data: Uint8Array): Uint8Array
  /** Sees a step before its effects are performed. */
  stepped?(event: MachineEvent, effects: readonly MachineEffect[]): void
  /** Takes the events that answer effects, to step them later. Default: they follow at once. */
  defer?(event: MachineEvent): void
}

/** A machine of any protocol with its disk, stepped by hand. Its model is the list of its commands. */
export class ManualMember<Machine extends GroupMachine = GroupMachine> {
  readonly id: NodeId
  machine!: Machine
  disk: MemberDisk
  /** Since the last start. */
  effects: MachineEffect[] = []
  isUp = true
  /** While true, writes wait for {@link write}. */
  isDiskStalled = false
  readonly #host: Host<Machine>
  #initial: Configuration
  #votingFloor: LogPosition | undefined
  /** One item for each entry applied: its command, or `null`. */
  #model: (string | null)[] = []
  #writes: EffectOf<'persist'>[] = []
  #held!: HeldMessages
  #transferId = 0

  constructor(id: NodeId, initial: Configuration, host: Host<Machine>) {
    this.id = id
    this.#initial = initial
    this.#host = host
    this.disk = new MemberDisk(host.disk)
    this.#start()
  }

  get role(): Role {
    return this.machine.status().role
  }

  get commands(): string[] {
    return this.#model.filter((command) => command !== null)
  }

  get appliedIndex(): number {
    return this.#model.length
  }

  all<Type extends MachineEffect['type']>(type: Type): EffectOf<Type>[] {
    return this.effects.filter((effect): effect is EffectOf<Type> => effect.type === type)
  }

  step(event: MachineEvent): void {
    if (!this.isUp) return
    const effects = this.machine.step(event, this.#host.nowMs())
    this.effects.push(...effects)
    this.#host.stepped?.(event, effects)
    for (const next of effects.map((effect) => this.perform(effect))) this.#follow(next)
    if (this.#host.isDiskInstant === true && !this.isDiskStalled) this.write()
  }

  propose(...commands: readonly string[]): void {
    this.step({ type: 'propose', id: 1, data: commands.map(bytesFromText) })
  }

  /** The oldest `count` writes reach the disk. Returns whether there were any. */
  write(count = Infinity): boolean {
    const writes = this.#writes.splice(0, count)
    const sequence = writes.at(-1)?.sequence
    if (sequence === undefined) return false
    for (const write of writes) this.disk.write(write)
    this.#held.persisted(sequence)
    this.#follow({ type: 'persisted', sequence })
    return true
  }

  /** Takes a snapshot, unless the disk has one that is as new. */
  compact(keepEntries = 0, index = this.appliedIndex): void {
    this.#follow(this.#takeSnapshot(keepEntries, index))
  }

  /** Loses all that is not on the disk. */
  restart(): void {
    this.#start()
  }

  /** The disk keeps only the hard state. */
  loseLog(): void {
    const { hardState } = this.disk
    this.disk = new MemberDisk(this.#host.disk)
    this.disk.write({ type: 'persist', sequence: 0, entries: [], hardState })
  }

  /** As a node does whose replica is moved away, and later comes back. */
  giveUp(): void {
    const { lastIndex: index, lastTerm: term } = this.machine.status()
    if (this.#votingFloor === undefined || !isBehind(index, term, this.#votingFloor))
      this.#votingFloor = { index, term }
    for (const write of this.#writes) this.disk.write(write)
    this.#initial = { voters: [] }
    this.loseLog()
    this.restart()
  }

  /** Returns the event that answers the effect. */
  protected perform(effect: MachineEffect): MachineEvent | undefined {
    if (effect.type === 'persist') this.#writes.push(effect)
    if (effect.type === 'send') this.#held.send(effect)
    if (effect.type === 'sendSnapshot') this.#sendSnapshot(effect.to)
    if (effect.type === 'takeSnapshot') return this.#takeSnapshot(0, this.appliedIndex)
    if (effect.type === 'acceptSnapshot') return this.#install(effect)
    if (effect.type !== 'apply') return undefined
    for (const { index, kind, data } of effect.entries) {
      assert(index > this.appliedIndex, 'an entry is applied once', { index })
      this.#model[index - 1] = kind === 'command' ? textFromBytes(data) : null
    }
    return this.#host.reportsApplied === true ? { type: 'applied', index: this.appliedIndex } : undefined
  }

  #start(): void {
    const { snapshot } = this.disk
    const restored = { ...this.disk.recover(this.#initial), votingFloor: this.#votingFloor }
    this.machine = this.#host.make(restored, this.#host.nowMs())
    this.#model = snapshot === undefined ? [] : JSON.parse(textFromBytes(snapshot.data))
    this.#held = new HeldMessages((message) => this.#host.send(message))
    this.#writes = []
    this.effects = []
    this.isUp = true
    this.isDiskStalled = false
  }

  #follow(event: MachineEvent | undefined): void {
    if (event === undefined) return
    if (this.#host.defer === undefined) this.step(event)
    else this.#host.defer(event)
  }

  #takeSnapshot(keepEntries: number, index: number): MachineEvent | undefined {
    const term = this.machine.term(index)
    if (term === undefined || index <= this.disk.snapshotIndex) return undefined
    const meta = { index, term, configuration: this.machine.configurationAt(index) }
    const data = bytesFromText(JSON.stringify(this.#model.slice(0, index)))
    this.disk.keep({ meta, data })
    return { type: 'compacted', snapshot: meta, keepEntries, digest: digestOf(data) }
  }

  #sendSnapshot(to: NodeId): void {
    const { snapshot } = this.disk
    assert(snapshot !== undefined, 'a member whose log was cut has a snapshot')
    const data = this.#host.forgeSnapshot?.(snapshot.data) ?? snapshot.data
    const message = this.machine.snapshotMessage?.(to, ++this.#transferId, snapshot.meta, 0, data, true)
    if (message !== undefined) this.#host.send(message)
  }

  #install({ message }: EffectOf<'acceptSnapshot'>): MachineEvent | undefined {
    const { from, transferId, snapshot, data } = message
    if (this.machine.vouchesFor?.(snapshot, digestOf(data)) === false) return undefined
    this.disk.keep({ meta: snapshot, data })
    if (snapshot.index > this.appliedIndex) this.#model = JSON.parse(textFromBytes(data))
    return { type: 'snapshotInstalled', from, transferId, snapshot }
  }
}
