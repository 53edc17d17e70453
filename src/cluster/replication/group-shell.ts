import { errorText } from '../../core/base/error-text.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { World } from '../../core/contracts/world.ts'
import type {
  GroupMachine,
  GroupView,
  MachineEffect,
  MachineEvent,
  Standing,
} from '../../protocols/machine.ts'
import { makeRaft } from '../../protocols/raft/make-raft.ts'
import { decodeConfiguration } from '../../protocols/raft/configuration.ts'
import {
  type Configuration,
  type Entry,
  type HardState,
  type LogPosition,
  type Message,
  mayLagFlag,
  type NodeId,
  type RaftStatus,
  type Role,
  raftDefaults,
  type SnapshotMeta,
} from '../../protocols/raft/types.ts'
import { Applier } from './applier.ts'
import type { ChangeCallback } from './configuration-changes.ts'
import type { GroupTransport } from '../transport/group-transport.ts'
import { PersistQueue } from './persist-queue.ts'
import type { ProposalCallback } from './proposals.ts'
import type { ReadCallback } from './readers.ts'
import { SlowDisk } from './slow-disk.ts'
import type { RaftStorage } from '../storage/storage.ts'
import type { GroupObserver, GroupShellOptions } from './group-shell-options.ts'
import { type AnswerCallback, GroupCalls } from './group-calls.ts'
import { SnapshotFlow } from './snapshot-flow.ts'
import { TickTimer } from './tick-timer.ts'

function shuttingDown(outcome: 'none' | 'unknown'): AlthingError {
  return new AlthingError('closed', 'the node is shutting down; retry on another node', {
    outcome,
    retryable: true,
  })
}

/** Delays commit announcements briefly, since a sequential writer's next entry carries the commit index anyway. */
function announceDelayMsOf({ lingerMs = 0, raft }: GroupShellOptions): number {
  return Math.max(1, Math.min(2 * lingerMs, raft.heartbeatMs ?? raftDefaults.heartbeatMs))
}

/**
 * Runs a replication protocol for one replica. The protocol is a pure state machine. This class feeds it events, and
 * performs its effects: disk writes, messages, and applying commands. `RaftEffect` has the ordering rules.
 */
export class GroupShell {
  readonly #machine: GroupMachine
  readonly #changeView: GroupShellOptions['changeView']
  readonly #model: GroupShellOptions['model']
  readonly #world: World
  readonly #storage: RaftStorage
  readonly #transport: GroupTransport | undefined
  readonly #observer: GroupObserver
  readonly #calls: GroupCalls
  readonly #persistQueue: PersistQueue
  readonly #slowDisk: SlowDisk
  readonly #applier: Applier
  readonly #snapshots: SnapshotFlow

  #failure: AlthingError | undefined
  #isClosed = false
  #isStarted = false
  #placement: GroupView | undefined
  readonly #events: MachineEvent[] = []
  #isStepping = false
  #isTicking = false
  readonly #tickTimer: TickTimer

  #role: Role
  #term: number
  #leader: NodeId
  #isAllowedToLead = true
  #isEligible = true
  /** The last term in which this node, as leader, had applied every entry of earlier terms. */
  #readyTerm = 0

  constructor(options: GroupShellOptions) {
    const { world, storage, restored } = options
    this.#world = world
    this.#model = options.model
    this.#tickTimer = new TickTimer(
      world,
      () => this.#tick(),
      (ms) => this.#persistQueue.excuse(ms),
    )
    this.#storage = storage
    this.#transport = options.transport
    this.#observer = options.observer ?? {}
    const electionTimeoutMs = options.raft.electionTimeoutMs ?? raftDefaults.electionTimeoutMs
    this.#calls = new GroupCalls(options, electionTimeoutMs, {
      refusal: () => this.#refusal(),
      unwrittenBytes: () => this.#persistQueue.unwrittenBytes,
      isLeader: () => this.#role === 'leader',
      step: (event) => this.#step(event),
    })
    this.#changeView = options.changeView
    this.#machine = (options.machine ?? makeRaft)(
      { announceDelayMs: announceDelayMsOf(options), ...options.raft },
      { ...restored, initialConfiguration: options.configuration },
      world.random,
      world.clock.monotonicMs(),
    )
    const { role, term, leader } = this.#machine.status()
    this.#role = role
    this.#term = term
    this.#leader = leader
    this.#persistQueue = this.#createPersistQueue(restored.hardState)
    this.#slowDisk = this.#createSlowDisk(electionTimeoutMs)
    this.#applier = this.#createApplier(options)
    this.#snapshots = new SnapshotFlow(options, {
      machine: this.#machine,
      applier: this.#applier,
      readers: this.#calls.readers,
      isServing: () => this.#isServing,
      step: (event) => this.#step(event),
      fail: (cause) => this.fail(cause),
    })
  }

  /** Starts the replication protocol. */
  start(): void {
    this.#storage.onPinned(() => this.#snapshots.freeLog())
    this.#transport?.start({
      receive: (message) => this.#step({ type: 'receive', message }),
      unreachable: (peer, isGone = false) => this.#step({ type: 'peerUnreachable', peer, isGone }),
      reachable: (peer) => this.#step({ type: 'peerReachable', peer }),
    })
    this.#isStarted = true
    if (this.#placement !== undefined) this.#step({ type: 'view', view: this.#placement })
    this.#step({ type: 'tick' })
  }

  get failure(): AlthingError | undefined {
    return this.#failure
  }

  get appliedIndex(): number {
    return this.#applier.index
  }

  /** Returns the replica's role, term and log positions. */
  status(): RaftStatus {
    return this.#machine.status()
  }

  /** Returns the term of the entry at `index`, or `undefined` if it is not in the log. */
  term(index: number): number | undefined {
    return this.#machine.term(index)
  }

  /** Returns the log entries that are not yet applied, whether committed or not. */
  unapplied(): readonly Entry[] {
    return this.#machine.entriesAfter?.(this.appliedIndex) ?? []
  }

  /** Returns the replica's role, and whether it can reach a quorum. */
  standing(): Standing {
    const standing = this.#machine.standing(this.#world.clock.monotonicMs())
    return this.#isServing ? standing : { ...standing, hasQuorum: false }
  }

  /** The membership in effect, which is the latest in the log. */
  get configuration(): Configuration {
    return this.#machine.configuration
  }

  /** Whether this node is the leader and has applied every entry of earlier terms. */
  get isLeaderReady(): boolean {
    return this.#isServing && this.#role === 'leader' && this.#readyTerm === this.#term
  }

  get role(): Role {
    return this.#role
  }

  /** The member id of the leader, or 0 if it is unknown. */
  get leader(): NodeId {
    return this.#leader
  }

  /**
   * Proposes a command. Calls `done` once: with the model's reply after it is applied locally, or with an
   * error whose `outcome` says whether it may still be applied. On a follower, it fails with `unavailable`
   * and outcome `none`.
   */
  propose(data: Uint8Array, hint: unknown, done: ProposalCallback): void {
    this.#calls.propose(data, hint, done)
  }

  /** Calls `done` once a read of the local state would be linearizable. */
  readBarrier(done: ReadCallback): void {
    this.#calls.readBarrier(done)
  }

  /**
   * Changes the membership to `target`, on the leader. Calls `done` once the change is committed and applied,
   * or with `invalid-argument`, `unavailable`, `node-failed` or `closed`. The error's `outcome` says whether
   * the change may still happen. If nothing changed, `details.reason` is `not-leader`, `in-progress`,
   * `not-ready` or `transferring`.
   */
  changeConfiguration(target: Configuration, done: ChangeCallback): void {
    this.#calls.changeConfiguration(target, done)
  }

  /** Sends a protocol-specific request to the machine. If the replica stops first, the outcome is `unknown`. */
  ask(request: unknown, done: AnswerCallback): void {
    this.#calls.ask(request, done)
  }

  /** Gives the replica its group's placement from the cluster's metadata. An outdated one is ignored. */
  setView(view: GroupView): void {
    if (this.#placement !== undefined && view.revision <= this.#placement.revision) return
    this.#placement = view
    if (this.#isStarted) this.#step({ type: 'view', view })
  }

  /** On the leader, updates the followers that were allowed to lag. */
  updateFollowers(): void {
    if (this.#role === 'leader') this.#step({ type: 'tick', flush: true })
  }

  /** Hands leadership to `to`, a voter; the outcome shows in `stateChanged`. */
  transferLeadership(to: NodeId): void {
    this.#step({ type: 'transferLeadership', to })
  }

  /** Sets whether this node can become leader. A slow disk also prevents it. */
  setEligible(isEligible: boolean): void {
    this.#isAllowedToLead = isEligible
    this.#decideEligibility()
  }

  /**
   * Takes a snapshot, and truncates the log to `keepEntries` entries before it. Resolves once the snapshot is
   * durable. Rejects with a storage error, or with `unavailable` if nothing is applied or a snapshot is being
   * installed. Not for pbft groups.
   */
  takeSnapshot(keepEntries: number = this.#snapshots.keepEntries): Promise<SnapshotMeta> {
    return this.#snapshots.own.take(keepEntries)
  }

  /** Closes the replica permanently. Returns its last log position, to be stored for any later replica here. */
  giveUp(): LogPosition {
    const { lastIndex: index, lastTerm: term } = this.#machine.status()
    this.close()
    this.#observer.givenUp?.()
    return { index, term }
  }

  /** Stops the replica, but leaves its storage open. Calls in flight fail with `closed`. Idempotent. */
  close(): void {
    if (this.#isClosed) return
    this.#isClosed = true
    this.#stopServing(shuttingDown('unknown'))
  }

  #createPersistQueue(hardState: HardState): PersistQueue {
    return new PersistQueue({
      storage: this.#storage,
      hardState,
      clock: this.#world.clock,
      send: (message) => this.#transport?.send(message),
      persisted: (sequence, tookMs) => {
        this.#slowDisk.wrote(tookMs)
        this.#step({ type: 'persisted', sequence })
      },
      fail: (cause) => this.fail(cause),
    })
  }

  #createSlowDisk(electionTimeoutMs: number): SlowDisk {
    const { clock, timers, logger } = this.#world
    return new SlowDisk({
      electionTimeoutMs,
      timers,
      logger,
      nowMs: () => clock.monotonicMs(),
      writingForMs: (nowMs) => this.#persistQueue.writingForMs(nowMs),
      status: () => this.#machine.status(),
      hasLeader: () => this.#leader !== 0,
      changed: () => this.#decideEligibility(),
    })
  }

  #createApplier({ model, restored, slicesReplay }: GroupShellOptions): Applier {
    return new Applier({
      world: this.#world,
      model,
      proposals: this.#calls.proposals,
      restoredFrom: restored.snapshot,
      slicedUpTo: slicesReplay === true ? (restored.entries.at(-1)?.index ?? 0) : undefined,
      prefetch: slicesReplay === true ? model.prefetch : undefined,
      isServing: () => this.#isServing,
      appliedOne: (entry) => this.#entryApplied(entry),
      applied: (index) => this.#batchApplied(index),
      fail: (cause) => this.fail(cause),
    })
  }

  #refusal(): AlthingError | undefined {
    if (this.#failure !== undefined) return this.#failure
    return this.#isClosed ? shuttingDown('none') : undefined
  }

  /** Feeds an event to the machine. Events that arise during its effects are queued, to keep the effects in order. */
  #step(event: MachineEvent): void {
    if (!this.#isServing) return
    this.#events.push(event)
    if (this.#isStepping) return
    this.#isStepping = true
    try {
      while (this.#isServing && this.#events.length > 0) this.#stepOne(this.#events.shift() as MachineEvent)
    } catch (cause) {
      // An invariant is broken, so this node's state can no longer be trusted.
      this.fail(cause)
    } finally {
      this.#isStepping = false
    }
    if (this.#isServing) this.#tickTimer.arm(this.#machine.nextDeadlineMs)
  }

  #stepOne(event: MachineEvent): void {
    const effects = this.#machine.step(event, this.#world.clock.monotonicMs())
    this.#isTicking = event.type === 'tick'
    this.#observer.stepped?.(event, effects, this)
    for (const effect of effects) {
      if (!this.#isServing) return
      this.#perform(effect)
    }
  }

  get #isServing(): boolean {
    return !this.#isClosed && this.#failure === undefined
  }

  #perform(effect: MachineEffect): void {
    switch (effect.type) {
      case 'persist':
        return this.#persistQueue.push(effect)
      case 'send':
        return this.#send(this.#withLagFlag(effect.message), effect.after)
      case 'apply':
        return this.#applier.apply(effect.entries)
      case 'proposalsAppended':
        return this.#calls.proposals.appended(effect.id, effect.firstIndex, effect.term, effect.count)
      case 'proposalsDropped':
        return this.#calls.proposals.dropped(effect.id, effect.reason, this.#leader)
      case 'configurationAppended':
        return this.#calls.changes.appended(effect.id, effect.index)
      case 'configurationRefused':
        return this.#calls.changes.refused(effect.id, effect.reason, this.#leader)
      case 'configurationChanged':
        return this.#observer.configurationChanged?.(effect.configuration, effect.index)
      case 'peerLostData':
        return this.#observer.lostData?.(effect.peer, effect.matchIndex)
      case 'readReady':
        this.#calls.readers.ready(effect.id, effect.index)
        return this.#calls.readers.serve(this.#applier.index)
      case 'readDropped':
        return this.#calls.readers.dropped(effect.id)
      case 'stateChanged':
        // Answer the committed proposals before a lost leadership fails the rest.
        this.#applier.flush()
        return this.#stateChanged(effect.role, effect.term, effect.leader)
      case 'sendSnapshot':
        return this.#snapshots.outbox.start(effect.to)
      case 'cancelSnapshot':
        return this.#snapshots.outbox.cancel(effect.to)
      case 'acceptSnapshot':
        return this.#snapshots.inbox.accept(effect.message)
      case 'snapshotProgress':
        return this.#snapshots.outbox.progress(effect.message)
      case 'takeSnapshot':
        return this.#snapshots.own.takeAgreed()
      case 'answer':
        return this.#calls.answer(effect.id, effect.answer)
      case 'changeView':
        return this.#changeView?.(effect.revision, effect.sync)
      case 'compactLog':
        this.#storage.compact(effect.index).catch((cause: unknown) => this.fail(cause))
    }
  }

  /** Tells the leader that this replica may lag, if nobody reads it. A success has no other use for `conflictIndex`. */
  #withLagFlag(message: Message): Message {
    if (message.type !== 'appendEntriesReply' || !message.success) return message
    const mayLag = this.#calls.readers.isEmpty && this.#model.mayLag?.() === true
    return mayLag ? { ...message, conflictIndex: mayLagFlag } : message
  }

  /** Sends a message. If `after` names a disk write that is not durable yet, the message waits for it. */
  #send(message: Message, after: number): void {
    if (after > 0 && !this.#persistQueue.mayLeave(message, after)) return
    // All groups of a node send heartbeats at the same moment, so these may wait to share a frame.
    const canWait = this.#isTicking && message.type === 'appendEntries'
    this.#transport?.send(message, canWait)
  }

  #entryApplied({ index, kind, data }: Entry): void {
    this.#snapshots.applied(data.byteLength)
    if (kind !== 'configuration') return
    const configuration = decodeConfiguration(data)
    this.#observer.configurationCommitted?.(configuration, index)
    this.#calls.changes.applied(index, configuration)
  }

  #batchApplied(index: number): void {
    this.#step({ type: 'applied', index })
    this.#observer.applied?.(index)
    this.#calls.readers.serve(index)
    this.#noticeLeaderReady()
    this.takeSnapshotIfDue()
  }

  takeSnapshotIfDue(): void {
    if (!this.#applier.isRestoring) this.#snapshots.own.takeWhenDue(this.#applier.index)
  }

  #stateChanged(role: Role, term: number, leader: NodeId): void {
    this.#role = role
    this.#term = term
    this.#leader = leader
    if (role !== 'leader') {
      this.#calls.proposals.leadershipLost()
      this.#calls.changes.leadershipLost()
    }
    this.#observer.stateChanged?.(this.#machine.status())
    this.#noticeLeaderReady()
  }

  #noticeLeaderReady(): void {
    const term = this.#term
    if (this.#role !== 'leader' || this.#readyTerm === term || this.#applier.term !== term) return
    this.#readyTerm = term
    this.#observer.leaderReady?.()
  }

  #decideEligibility(): void {
    const isEligible = this.#isAllowedToLead && !this.#slowDisk.isSlow
    if (isEligible === this.#isEligible) return
    this.#isEligible = isEligible
    this.#step({ type: 'setEligible', eligible: isEligible })
  }

  #tick(): void {
    if (!this.#isServing) return
    this.#calls.readers.dropOld(this.#world.clock.monotonicMs())
    this.#slowDisk.check()
    this.#step({ type: 'tick' })
  }

  /** Stops the replica permanently after a fatal error. */
  fail(cause: unknown): void {
    if (this.#failure !== undefined || this.#isClosed) return
    const reason = errorText(cause)
    const error = new AlthingError(
      'node-failed',
      `this node has failed and no longer serves requests: ${reason}`,
      { outcome: 'unknown', cause },
    )
    this.#world.logger.log(
      'error',
      'this node has failed and no longer serves requests; fix the cause and restart it',
      { reason },
    )
    this.#failure = new AlthingError('node-failed', error.message, { outcome: 'none', cause })
    this.#stopServing(error)
    this.#observer.failed?.(this.#failure)
  }

  #stopServing(error: AlthingError): void {
    this.#tickTimer.cancel()
    this.#slowDisk.close()
    this.#snapshots.close()
    this.#transport?.close()
    this.#persistQueue.close()
    this.#calls.failAll(error)
  }
}
