import type { AlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import type { MachineEvent } from '../../protocols/machine.ts'
import type { Configuration } from '../../protocols/raft/types.ts'
import { type ChangeCallback, ConfigurationChanges } from './configuration-changes.ts'
import { fullBatchBytes, Linger } from './linger.ts'
import { type ProposalCallback, Proposals } from './proposals.ts'
import { type ReadCallback, Readers } from './readers.ts'
import type { GroupShellOptions } from './group-shell-options.ts'

/** A callback that is called once, with either an error or a result. */
export type AnswerCallback = (error: AlthingError | undefined, answer: unknown) => void

interface Shell {
  /** Returns the error for new calls, if the replica has stopped. */
  refusal(): AlthingError | undefined
  unwrittenBytes(): number
  isLeader(): boolean
  step(event: MachineEvent): void
}

/**
 * The proposals, reads and membership changes in flight on one replica. It numbers and batches them for the protocol,
 * and keeps their callbacks. `GroupShell` documents each call.
 */
export class GroupCalls {
  readonly proposals: Proposals
  readonly readers: Readers
  readonly changes = new ConfigurationChanges()
  readonly #requests = new Map<number, AnswerCallback>()
  readonly #world: World
  readonly #shell: Shell
  /** Decides when the queued calls start the next consensus round. */
  readonly #linger: Linger
  #nextId = 1

  constructor(options: GroupShellOptions, electionTimeoutMs: number, shell: Shell) {
    this.#world = options.world
    this.#shell = shell
    // An embedded store has no transport. Its callers share its event loop, so waiting would gather no more of them.
    const lingerMs = options.lingerMs ?? (options.transport === undefined ? 0 : undefined)
    this.#linger = new Linger(options.world, lingerMs, () => this.#startRound())
    this.proposals = new Proposals(
      options.maxWaitingProposals ?? 50_000,
      options.maxUnwrittenBytes ?? 64 * 1024 * 1024,
    )
    this.readers = new Readers(options.maxReaders ?? 100_000, 2 * electionTimeoutMs)
  }

  propose(data: Uint8Array, hint: unknown, done: ProposalCallback): void {
    const refusal = this.#shell.refusal()
    if (refusal !== undefined) done({ ok: false, error: refusal })
    else if (this.proposals.add(data, hint, done, this.#shell.unwrittenBytes()))
      this.#scheduleRound(this.proposals)
  }

  readBarrier(done: ReadCallback): void {
    const refusal = this.#shell.refusal()
    if (refusal !== undefined) done(refusal)
    else if (this.readers.add(done)) this.#scheduleRound()
  }

  changeConfiguration(target: Configuration, done: ChangeCallback): void {
    const refusal = this.#shell.refusal()
    if (refusal !== undefined) return done(refusal)
    const id = this.#nextId++
    if (this.changes.add(id, target, done)) this.#shell.step({ type: 'changeConfiguration', id, target })
  }

  ask(request: unknown, done: AnswerCallback): void {
    const refusal = this.#shell.refusal()
    if (refusal !== undefined) return done(refusal, undefined)
    const id = this.#nextId++
    this.#requests.set(id, done)
    this.#shell.step({ type: 'request', id, request })
  }

  answer(id: number, answer: unknown): void {
    const done = this.#requests.get(id)
    this.#requests.delete(id)
    done?.(undefined, answer)
  }

  failAll(error: AlthingError): void {
    this.proposals.failAll(error)
    this.changes.failAll(error)
    this.readers.failAll(error)
    const requests = [...this.#requests.values()]
    this.#requests.clear()
    for (const done of requests) done(error, undefined)
  }

  #scheduleRound(writes?: Proposals): void {
    this.#linger.arm(this.#shell.isLeader() && this.proposals.waitingBytes < fullBatchBytes, writes)
  }

  /** Passes all calls since the last round to the protocol, as one proposal and one read. */
  #startRound(): void {
    if (this.#shell.refusal() !== undefined) return
    if (this.proposals.waiting > 0) {
      const id = this.#nextId++
      this.#shell.step({ type: 'propose', id, data: this.proposals.takeBatch(id) })
    }
    if (this.readers.hasWaiting) {
      const id = this.#nextId++
      this.readers.takeBatch(id, this.#world.clock.monotonicMs())
      this.#shell.step({ type: 'read', id })
    }
  }
}
