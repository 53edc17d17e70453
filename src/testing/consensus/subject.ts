import type { GroupMachine, MachineEffect, MachineEvent, MakeMachine } from '../../protocols/machine.ts'
import type { Entry, HardState, Message, NodeId } from '../../protocols/raft/types.ts'
import type { SeededRandom } from '../world/seeded-random.ts'

/** One event that a member's state machine has handled, with its effects. */
export interface MachineStep {
  readonly timeMs: number
  readonly id: NodeId
  /** 1 for the member's first start. */
  readonly life: number
  readonly event: MachineEvent
  readonly effects: readonly MachineEffect[]
  readonly machine: GroupMachine
}

/** What a member's disk holds now, as the machine wrote it. */
export interface DiskView {
  readonly hardState: HardState
  readonly entries: readonly Entry[]
  /** 0 if there is no snapshot. */
  readonly snapshotIndex: number
}

/** What the simulator tells a protocol's set-up about the run. `liars` are the Byzantine members. */
export interface RunSetting {
  readonly random: SeededRandom
  readonly founders: readonly NodeId[]
  readonly liars: readonly NodeId[]
  diskOf(id: NodeId): DiskView
  /** Counts a rare event that some runs should reach. */
  reached(what: string): void
}

/** A protocol's part in one run. */
export interface SubjectRun {
  /** Makes Byzantine machines for the liars. What those apply and answer is not checked. */
  readonly make: MakeMachine
  /** Each member's log is its own journal, so the logs are not compared. */
  readonly isUnordered?: boolean
  /** The protocol's own invariants, after each step of an honest member. Throws an `InvariantViolation`. */
  check?(step: MachineStep): void
}

/** A consensus protocol under test in the simulator of state machines. */
export interface Subject {
  /** Group sizes, of which each run draws one. */
  readonly sizes: readonly number[]
  setUp(setting: RunSetting): SubjectRun
  /** The message's name in the protocol's paper, for traces. */
  kindOf(message: Message): string
  /** Present if a client may call any member. Returns the `request` that asks one to get this command ordered. */
  requestOf?(command: Uint8Array): unknown
}
