import { assert } from '../../core/base/assert.ts'
import { protocolCapabilities } from '../../protocols/consensus.ts'
import type { GroupMachine, MachineEffect, MachineEvent } from '../../protocols/machine.ts'
import { decodeConfiguration, membersOf } from '../../protocols/raft/configuration.ts'
import type { Entry, Message, NodeId, SnapshotMeta } from '../../protocols/raft/types.ts'
import type { PersistEffect } from '../invariants/durable-state.ts'
import type { ScheduledEvent } from '../world/virtual-time.ts'
import type { ConsensusGroup, GroupMember } from './consensus-group.ts'
import { HeldMessages } from './held-messages.ts'
import { digestOf, type StoredSnapshot } from './member-disk.ts'
import { nextState } from './one-log.ts'
import { SnapshotTransfers } from './snapshot-transfers.ts'

/** How long a real node keeps running after it has learned of its removal. */
const farewellMs = 500

/**
 * One consensus member from a start to a crash. It feeds events to the protocol's state machine, and performs the
 * effects in the same order as a real node. It uses no promises, so that thousands of seeds run in a minute.
 */
export class MemberLife {
  readonly machine: GroupMachine
  readonly member: GroupMember
  readonly #group: ConsensusGroup
  readonly #transfers: SnapshotTransfers
  readonly #startNumber: number
  readonly #events: MachineEvent[] = []
  #isStepping = false
  #isOver = false
  /** Present while the process is paused: the actions that have become due. */
  #postponed: (() => void)[] | undefined
  #applied: { index: number; term: number; state: number }
  #snapshotIndex: number
  /** When the latest snapshot that was begun will be on disk. */
  #savedMs = 0
  #writing: readonly PersistEffect[] = []
  #unwritten: PersistEffect[] = []
  readonly #held = new HeldMessages((message) => this.send(message))
  #tick: ScheduledEvent | undefined
  #tickAtMs = Number.POSITIVE_INFINITY
  #wasMember = false

  constructor(group: ConsensusGroup, member: GroupMember) {
    const { id, disk } = member
    const { snapshot } = disk
    this.#group = group
    this.member = member
    this.#startNumber = ++member.starts
    this.#applied = snapshot === undefined ? { index: 0, term: 0, state: 0 } : stateOf(snapshot)
    this.#snapshotIndex = this.#applied.index
    const restored = disk.recover(member.initialConfiguration, group.random)
    this.machine = group.make({ ...group.shape.machine, id }, restored, group.random, this.#nowMs)
    this.#transfers = new SnapshotTransfers(group, this)
  }

  get appliedIndex(): number {
    return this.#applied.index
  }

  get isPaused(): boolean {
    return this.#postponed !== undefined
  }

  /** A write in flight may or may not reach the disk. */
  crash(): void {
    this.#isOver = true
    if (this.#group.random.chance(0.5)) for (const effect of this.#writing) this.member.disk.write(effect)
  }

  /** Returns a function that resumes it. */
  pause(): () => void {
    this.#postponed ??= []
    return () => {
      const due = this.#postponed ?? []
      this.#postponed = undefined
      for (const action of due) this.run(action)
    }
  }

  /** Runs the action now, or after the pause, or never if the process has ended. */
  run(action: () => void): void {
    if (this.#isOver) return
    if (this.#postponed === undefined) action()
    else this.#postponed.push(action)
  }

  after(delayMs: number, action: () => void): () => void {
    return this.#group.network.after(delayMs, () => this.run(action))
  }

  step(event: MachineEvent): void {
    this.run(() => this.#step(event))
  }

  send(message: Message): void {
    this.#group.network.send({ from: this.member.id, to: message.to, message }, message.type)
  }

  /** Call it once a received snapshot is durable. */
  install(from: NodeId, transferId: number, snapshot: StoredSnapshot): void {
    if (snapshot.meta.index > this.#applied.index) {
      this.#applied = stateOf(snapshot)
      this.#snapshotIndex = snapshot.meta.index
      this.#group.restored(this.member, this.#applied.index, this.#applied.state)
    }
    this.step({ type: 'snapshotInstalled', from, transferId, snapshot: snapshot.meta })
  }

  get #nowMs(): number {
    return this.#group.network.nowMs * this.member.clockRate
  }

  /** Handles an event. One that an effect raises meanwhile is queued, so that steps never nest. */
  #step(first: MachineEvent): void {
    this.#events.push(first)
    if (this.#isStepping) return
    this.#isStepping = true
    const { machine, member } = this
    for (let event = this.#events.shift(); event !== undefined; event = this.#events.shift()) {
      const effects = machine.step(event, this.#nowMs)
      const timeMs = this.#group.network.nowMs
      this.#group.stepped({ timeMs, id: member.id, life: this.#startNumber, event, effects, machine })
      for (const effect of effects) this.#perform(effect)
    }
    this.#isStepping = false
    this.#armTick()
  }

  #perform(effect: MachineEffect): void {
    switch (effect.type) {
      case 'persist':
        this.#unwritten.push(effect)
        return this.#writeNext()
      case 'send':
        return this.#held.send(effect)
      case 'apply':
        return this.#apply(effect.entries)
      case 'takeSnapshot':
        return this.#takeSnapshot()
      case 'compactLog':
        return this.member.disk.compact(effect.index)
      default:
        return this.#transfers.perform(effect)
    }
  }

  #writeNext(): void {
    if (this.#writing.length > 0 || this.#unwritten.length === 0) return
    // Resetting the log to a snapshot is a write of its own.
    const reset = this.#unwritten.findIndex(({ snapshot }) => snapshot !== undefined)
    const batchLength = reset < 0 ? this.#unwritten.length : Math.max(1, reset)
    const writing = this.#unwritten.splice(0, batchLength)
    this.#writing = writing
    this.after(this.#group.diskMs(this.member), () => {
      for (const effect of writing) this.member.disk.write(effect)
      this.#writing = []
      const { sequence } = writing.at(-1) as PersistEffect
      this.#held.persisted(sequence)
      this.#writeNext()
      this.#step({ type: 'persisted', sequence })
    })
  }

  #apply(entries: readonly Entry[]): void {
    for (const entry of entries) {
      const { index, term } = entry
      const applied = this.#applied
      assert(index === applied.index + 1, 'entries are applied in order', { index, applied })
      this.#applied = { index, term, state: nextState(applied.state, entry) }
      if (entry.kind === 'configuration') this.#configurationApplied(entry)
    }
    const { index } = this.#applied
    const { protocol, snapshotEntries } = this.#group.shape
    this.#wasMember ||= membersOf(this.machine.configuration).includes(this.member.id)
    this.#step({ type: 'applied', index })
    if (index - this.#snapshotIndex < snapshotEntries) return
    if (protocolCapabilities[protocol].toleratesLiars) this.#step({ type: 'snapshotWanted' })
    else this.#takeSnapshot()
  }

  #configurationApplied({ index, data }: Entry): void {
    const isOut = !membersOf(decodeConfiguration(data)).includes(this.member.id)
    if (isOut && this.#wasMember && index >= this.machine.status().configurationIndex)
      this.after(farewellMs, () => this.#group.retire(this.member))
  }

  #takeSnapshot(): void {
    const { index, term, state } = this.#applied
    this.#snapshotIndex = index
    const meta: SnapshotMeta = { index, term, configuration: this.machine.configurationAt(index) }
    const data = Buffer.alloc(4)
    data.writeUInt32LE(state)
    const { nowMs } = this.#group.network
    // Snapshots are saved one after the other, as on a real node.
    this.#savedMs = Math.max(this.#savedMs, nowMs) + 3 * this.#group.diskMs(this.member) + 0.01
    this.after(this.#savedMs - nowMs, () => {
      if (index <= this.member.disk.snapshotIndex) return
      this.member.disk.keep({ meta, data })
      const { keepEntries } = this.#group.shape
      this.#step({ type: 'compacted', snapshot: meta, keepEntries, digest: digestOf(data) })
    })
  }

  /** Schedules a tick for the machine's next deadline, unless an earlier one is scheduled. */
  #armTick(): void {
    const dueMs = this.machine.nextDeadlineMs
    if (dueMs >= this.#tickAtMs) return
    if (this.#tick !== undefined) this.#tick.action = undefined
    this.#tickAtMs = dueMs
    const delayMs = Math.max(0, dueMs - this.#nowMs) / this.member.clockRate + 1
    this.#tick = this.#group.network.schedule(Math.ceil(delayMs * 1_000), () => {
      this.#tickAtMs = Number.POSITIVE_INFINITY
      this.step({ type: 'tick' })
    })
  }
}

/** A Byzantine member's snapshot may hold any bytes. */
function stateOf({ meta, data }: StoredSnapshot): { index: number; term: number; state: number } {
  const state = data.byteLength === 4 ? Buffer.from(data).readUInt32LE() : -1
  return { index: meta.index, term: meta.term, state }
}
