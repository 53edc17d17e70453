import { errorText } from '../../core/base/error-text.ts'
import type { GroupMachine, MachineEvent } from '../../protocols/machine.ts'
import type { NodeId, SnapshotMeta } from '../../protocols/raft/types.ts'
import type { Applier } from './applier.ts'
import { type SnapshotSource, StreamedSnapshot } from '../snapshots/streamed-snapshot.ts'
import type { SnapshotChunks } from './group-model.ts'
import { GroupSnapshots } from './group-snapshots.ts'
import { KeptForPeers } from './kept-for-peers.ts'
import type { Readers } from './readers.ts'
import { SnapshotInbox } from './snapshot-inbox.ts'
import { rewindBytes, SnapshotOutbox } from './snapshot-outbox.ts'
import type { GroupShellOptions } from './group-shell-options.ts'

interface Shell {
  readonly machine: GroupMachine
  readonly applier: Applier
  readonly readers: Readers
  isServing(): boolean
  step(event: MachineEvent): void
  fail(cause: unknown): void
}

/** Connects a replica's snapshots to its protocol and model: those that it takes, sends, and receives. */
export class SnapshotFlow {
  readonly keepEntries: number
  readonly own: GroupSnapshots
  readonly inbox: SnapshotInbox
  readonly outbox: SnapshotOutbox
  readonly #options: Pick<GroupShellOptions, 'world' | 'storage' | 'model' | 'transport' | 'observer'>
  readonly #shell: Shell
  readonly #keptForPeers = new KeptForPeers()

  constructor(options: GroupShellOptions, shell: Shell) {
    // Keeping all of the options would keep the restored log in memory.
    const { restored: _restored, ...retainedOptions } = options
    this.#options = retainedOptions
    this.#shell = shell
    this.keepEntries = options.keepEntries ?? 10_000
    this.own = this.#createSnapshots(options)
    this.inbox = this.#createInbox()
    this.outbox = this.#createOutbox()
  }

  applied(bytes: number): void {
    this.own.applied(bytes)
    this.#keptForPeers.applied(bytes)
  }

  close(): void {
    this.own.close()
    this.outbox.close()
    this.inbox.close()
  }

  /** Takes a snapshot because only this group keeps old segments of the node's shared log from being deleted. */
  freeLog(): void {
    if (!this.#shell.isServing() || this.own.mayKeepSegment()) return
    const mustMembersAgree = this.#shell.machine.vouchesFor !== undefined
    if (mustMembersAgree) return this.own.takeSoon(0)
    this.own.take(0).catch((cause: unknown) => {
      const reason = errorText(cause)
      this.#options.world.logger.log(
        'warn',
        'could not truncate the replication log; it keeps growing until a snapshot succeeds',
        { reason },
      )
    })
  }

  #createSnapshots(options: GroupShellOptions): GroupSnapshots {
    return new GroupSnapshots({
      storage: this.#options.storage,
      model: this.#options.model,
      logger: this.#options.world.logger,
      timers: this.#options.world.timers,
      newest: options.restored.snapshot,
      entriesMax: options.snapshotEntries ?? 100_000,
      bytesMax: options.snapshotBytes ?? 64 * 1024 * 1024,
      isFixed: options.snapshotEntries !== undefined || options.snapshotBytes !== undefined,
      maxAgeMs: options.snapshotAgeMs ?? 24 * 60 * 60_000,
      keepEntries: this.keepEntries,
      describe: () => this.#describeState(),
      wanted: this.#shell.machine.vouchesFor && (() => this.#shell.step({ type: 'snapshotWanted' })),
      saved: (snapshot, usualEntries, digest) => {
        const keepEntries = this.#keptForPeers.keepEntries(snapshot.index, usualEntries, () =>
          this.#shell.machine.status(),
        )
        this.#shell.step({ type: 'compacted', snapshot, keepEntries, ...(digest && { digest }) })
      },
      fail: (cause) => this.#shell.fail(cause),
    })
  }

  #createInbox(): SnapshotInbox {
    return new SnapshotInbox({
      storage: this.#options.storage,
      machine: this.#shell.machine,
      logger: this.#options.world.logger,
      send: (message) => this.#options.transport?.send(message),
      prepare: this.#options.model.prepare?.bind(this.#options.model),
      isStreamed: this.#options.model.load !== undefined,
      install: (from, transferId, snapshot, chunks) =>
        this.#installSnapshot(from, transferId, snapshot, chunks),
      fail: (cause) => this.#shell.fail(cause),
    })
  }

  #createOutbox(): SnapshotOutbox {
    return new SnapshotOutbox({
      open: (to) => this.#openFor(to),
      machine: this.#shell.machine,
      world: this.#options.world,
      send: (message) => this.#options.transport?.send(message),
      finished: (to, index, ok) => {
        if (!ok) this.#keptForPeers.failed(to)
        this.#shell.step({ type: 'snapshotSent', to, index, ok })
      },
      fail: (cause) => this.#shell.fail(cause),
    })
  }

  /** Opens the snapshot to send: the stored file, or a stream of the current state if that file is only usable here. */
  #openFor(peer: NodeId): Promise<SnapshotSource | undefined> {
    const { model, storage, world } = this.#options
    const chunks = model.wholeState?.()
    if (chunks === undefined) return storage.openSnapshot()
    const meta = this.#describeState()
    if (meta !== undefined) this.#keptForPeers.sending(peer, meta.index)
    return Promise.resolve(meta && new StreamedSnapshot(world.timers, meta, chunks, rewindBytes))
  }

  #describeState(): SnapshotMeta | undefined {
    const { index, term, isRestoring } = this.#shell.applier
    if (index === 0 || isRestoring || !this.#shell.isServing()) return undefined
    return { index, term, configuration: this.#shell.machine.configurationAt(index) }
  }

  async #installSnapshot(
    from: NodeId,
    transferId: number,
    snapshot: SnapshotMeta,
    chunks: SnapshotChunks,
  ): Promise<void> {
    this.#shell.applier.flush()
    if (!this.#shell.isServing()) return
    if (snapshot.index > this.#shell.applier.index) {
      if (!(await this.#shell.applier.restore(snapshot, chunks))) return
      this.own.restored(snapshot)
      this.#options.observer?.restored?.(snapshot)
    }
    this.#shell.step({ type: 'snapshotInstalled', from, transferId, snapshot })
    this.#shell.applier.applyWaiting()
    this.#shell.readers.serve(this.#shell.applier.index)
  }
}
