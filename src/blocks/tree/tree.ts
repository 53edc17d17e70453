import { types } from 'node:util'
import { eachWithAnySignal } from '../../core/base/any-signal.ts'
import { detached } from '../../core/base/async-context.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import type { Duration } from '../../core/base/duration.ts'
import { reportFailure } from '../../core/contracts/background-failure.ts'
import { type AlthingError, invalidArgument, isAlthingError, refusal } from '../../core/contracts/errors.ts'
import type { CallOptions, ReadOptions, WriteOptions } from '../../core/contracts/store.ts'
import { untilAborted } from '../../core/contracts/waiting.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { Timer } from '../../core/contracts/world.ts'
import type { Requirements } from '../../core/block/guarantees.ts'
import type { KeptLease } from '../../core/leases/kept-lease.ts'
import { leaseTtlMs } from '../../core/block/names.ts'
import { type WaitOptions, waitLimit } from '../../core/block/call-limit.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import { Service, type ServiceOptions } from '../../core/block/service.ts'
import { type CommittedStep, commitSteps, readPaths } from './tree-commit.ts'
import { isSpent, noData, nodeFrom, nodeKinds, statOf, type TreeNode } from './tree-node.ts'
import {
  checkPath,
  childrenRange,
  containersPrefix,
  nameOf,
  nodesPrefix,
  parentOf,
  pathOf,
} from './tree-path.ts'
import { noNode } from './tree-plan.ts'
import type {
  CreateOptions,
  NodeStat,
  NodeState,
  TreeChange,
  TreeEvent,
  TreeOperation,
  TreeResult,
  TreeSession,
  WatchKind,
} from './tree-types.ts'
import { changesBelow, nextEvent } from './tree-watch.ts'

export const treeRequirements: Requirements = {
  recipe: 'tree',
  needs: ['linearizable', 'lease-survives-failover', 'server-time', 'fencing', 'watch-resume'],
}

export const treeDefaults = { sessionTtl: '10s', sweepMs: 60_000 } as const

/** How many of them fit into one transaction depends on what they do: 20 always fit. */
const operationsMax = 128

export type TreeOptions = ServiceOptions

/**
 * A tree of nodes with data, as ZooKeeper has it, seen on the store: each change is one transaction, and linearizable; reads are, too, unless asked otherwise.
 *
 * Errors: `not-found` (NoNode), and `conflict` with `details.reason`: `node-exists`, `not-empty`, `bad-version`, `no-children-allowed`.
 */
export class Tree extends Service {
  #sweeping: Timer | undefined

  constructor(options: TreeOptions) {
    super('tree', treeRequirements, options)
    this.closing.addEventListener('abort', () => this.#sweeping?.cancel())
  }

  /** Starts a session, which is renewed until it is closed or lost. Default ttl 10 s: so long after the death of this process its nodes are gone. */
  async session(
    options: { readonly ttl?: Duration; readonly signal?: AbortSignal } = {},
  ): Promise<TreeSession> {
    const { signal } = options
    const ttlMs = leaseTtlMs('ttl', options.ttl ?? treeDefaults.sessionTtl)
    this.assertOpen()
    const lease = await this.keeper.keep(ttlMs, { signal })
    const session = sessionOn(lease, () => this.held.delete(session))
    this.held.set(session, () => session.close())
    this.#keepSwept()
    return session
  }

  /** Returns its path, with its number where it is sequential. The parent must be there. */
  async create(
    path: string,
    data: Uint8Array = new Uint8Array(0),
    options: CreateOptions & WriteOptions = {},
  ): Promise<string> {
    const { signal, timeoutMs, fence, ...rest } = options
    const [result] = await this.multi([{ op: 'create', path, data, ...rest }], { signal, timeoutMs, fence })
    return result?.path as string
  }

  /** Rejects with `not-found`. */
  async getData(path: string, options?: ReadOptions): Promise<NodeState> {
    const { node, revision } = await this.#read(path, options)
    if (node === undefined) throw noNode(path)
    return { data: node.data ?? noData, stat: statOf(node), revision }
  }

  /** `version`: only if it is this; -1 and absent: whatever it is. Returns its new version's revision. */
  async setData(
    path: string,
    data: Uint8Array,
    options: { readonly version?: number } & WriteOptions = {},
  ): Promise<number> {
    const { version, ...call } = options
    const [result] = await this.multi([{ op: 'set', path, data, ...versionOf(version) }], call)
    return result?.revision as number
  }

  /** Its stat; undefined when it is not there. */
  async exists(path: string, options?: ReadOptions): Promise<NodeStat | undefined> {
    const { node } = await this.#read(path, options)
    return node === undefined ? undefined : statOf(node)
  }

  /** The names of its children, in order, and of which revision this is. Rejects with `not-found`. */
  async children(
    path: string,
    options?: ReadOptions,
  ): Promise<{ readonly names: readonly string[]; readonly revision: number }> {
    checkPath(path)
    this.assertOpen()
    const { kvs, revision } = await readWholeRange(
      this.store,
      { ...childrenRange(path), keysOnly: true },
      options,
    )
    if (kvs.length === 0 && path !== '/') await this.getData(path, options)
    const names = kvs.map((kv) => nameOf(pathOf(kv.key, nodesPrefix)))
    return { names: names.sort((a, b) => (a < b ? -1 : 1)), revision }
  }

  /** Rejects with `not-found`, and `conflict` while it has children, or another version than `version`. */
  async delete(path: string, options: { readonly version?: number } & WriteOptions = {}): Promise<void> {
    const { version, ...call } = options
    await this.multi([{ op: 'delete', path, ...versionOf(version) }], call)
    // The node is gone, whether this works or not; the next sweep sees to it.
    await this.#dropEmptyContainers(parentOf(path)).catch(() => 0)
  }

  /** All operations, one after the other, in one transaction, or none. Rejects with `too-large` if they do not fit into one; 20 always do. */
  async multi(
    operations: readonly TreeOperation[],
    options: WriteOptions = {},
  ): Promise<readonly TreeResult[]> {
    if (operations.length === 0 || operations.length > operationsMax)
      throw invalidArgument('operations', operations.length, `1 to ${operationsMax}`)
    const steps = operations.map(stepOf)
    this.assertOpen()
    return await commitSteps({ store: this.store, world: this.world }, steps, options)
  }

  /**
   * A one-shot watch: the first event after `after` (a revision that a read has told, so that nothing is missed in between). Rejects with `timeout`, `aborted`, `closed`,
   * and `compacted` when what came since may be forgotten: then read again. The end of the node itself may be told in place of
   * changes of its children before.
   */
  async nextChange(
    path: string,
    kind: WatchKind,
    options: { readonly after: number } & WaitOptions,
  ): Promise<TreeEvent> {
    checkPath(path)
    if (!['data', 'exist', 'child'].includes(kind))
      throw invalidArgument('kind', kind, "'data', 'exist' or 'child'")
    wholeNumber('after', options.after, 0, Number.MAX_SAFE_INTEGER)
    const limit = waitLimit(this.world, `the watch of ${path}`, options, this.closing)
    try {
      limit.throwIfEnded()
      const event = nextEvent(this.store, path, kind, options.after, limit.signal)
      return await untilAborted(event, limit.signal, (signal) => signal.reason)
    } finally {
      limit.dispose()
    }
  }

  /** A recursive watch: every change of the node and of all below it, from the one after `after` on (default: from now), until the signal fires. */
  changes(
    path: string,
    options: { readonly after?: number; readonly signal?: AbortSignal } = {},
  ): AsyncIterable<TreeChange> {
    checkPath(path)
    return eachWithAnySignal([options.signal, this.closing], (either) =>
      changesBelow(this.store, path, options.after, either),
    )
  }

  /**
   * Deletes containers that have had children, and have none any more; returns how many. Done by `delete`, and every minute by each tree with a session, for
   * children that ended with theirs.
   */
  async sweep(options: CallOptions = {}): Promise<number> {
    this.assertOpen()
    const range = prefixRange(containersPrefix)
    const { kvs } = await readWholeRange(this.store, { ...range, keysOnly: true }, options)
    let dropped = 0
    // The deepest first: what is above may be empty after them.
    for (const kv of kvs.toReversed())
      dropped += await this.#dropEmptyContainers(pathOf(kv.key, containersPrefix))
    return dropped
  }

  async #read(
    path: string,
    options: ReadOptions = {},
  ): Promise<{ readonly node: TreeNode | undefined; readonly revision: number }> {
    checkPath(path)
    this.assertOpen()
    const { reads, revision } = await readPaths(this.store, [path], options)
    const read = reads.get(path)
    return { node: read === undefined ? undefined : nodeFrom(path, read), revision }
  }

  /** Upwards, as long as there are such. Returns how many. */
  async #dropEmptyContainers(path: string): Promise<number> {
    let dropped = 0
    for (let at = path; at !== '/'; at = parentOf(at)) {
      const { node } = await this.#read(at)
      if (node === undefined || !isSpent(node, this.world.clock.wallMs())) return dropped
      try {
        await commitSteps({ store: this.store, world: this.world }, [{ op: 'expire', path: at }])
        dropped += 1
      } catch (error) {
        // Another was faster, or it has a child again.
        if (isAlthingError(error, 'not-found') || isAlthingError(error, 'conflict')) return dropped
        throw error
      }
    }
    return dropped
  }

  #keepSwept(): void {
    if (this.#sweeping !== undefined || this.closing.aborted) return
    this.#sweeping = this.world.timers.after(treeDefaults.sweepMs, () => {
      this.#sweeping = undefined
      if (this.held.size === 0) return
      void detached(() => this.sweep())
        .catch((error: unknown) => {
          reportFailure(this.world, 'could not remove empty containers', error)
        })
        .finally(() => this.#keepSwept())
    })
  }
}

function sessionOn(lease: KeptLease, onEnd: () => void): TreeSession {
  lease.lost.addEventListener('abort', onEnd, { once: true })
  const close = async (): Promise<void> => {
    onEnd()
    await lease.release()
  }
  return {
    id: lease.id,
    get isAlive() {
      return lease.isValid
    },
    lost: lease.lost,
    close,
    [Symbol.asyncDispose]: close,
  }
}

function stepOf(operation: TreeOperation): CommittedStep {
  if (operation.op === 'create') return creationOf(operation)
  const { path, version } = operation
  checkPath(path)
  if (version !== undefined) wholeNumber('version', version, 0, Number.MAX_SAFE_INTEGER)
  if (operation.op === 'set') return { op: 'set', path, version, data: checkedData(operation.data) }
  if (operation.op === 'delete' || operation.op === 'check') return { op: operation.op, path, version }
  throw invalidArgument('op', (operation as { op: unknown }).op, 'create, set, delete or check')
}

function creationOf(operation: Extract<TreeOperation, { op: 'create' }>): CommittedStep {
  const { path, data, kind = 'persistent', sequential = false, session, ttl } = operation
  // The number may be the whole name, as in `/queue/`.
  checkPath(sequential && typeof path === 'string' && path.endsWith('/') ? `${path}0` : path)
  if (data !== undefined) checkedData(data)
  if (path === '/' && !sequential) throw invalidArgument('path', path, 'one below the root')
  if (!nodeKinds.includes(kind)) throw invalidArgument('kind', kind, nodeKinds.join(', '))
  if ((kind === 'ephemeral') !== (session !== undefined))
    throw invalidArgument('session', session?.id, 'given for an ephemeral node, and only there')
  if ((kind === 'ttl') !== (ttl !== undefined))
    throw invalidArgument('ttl', ttl, 'given for a ttl node, and only there')
  const leaseMs = ttl === undefined ? undefined : leaseTtlMs('ttl', ttl)
  if (session !== undefined && !session.isAlive) throw session.lost.reason ?? sessionClosed()
  return { op: 'create', path, data, kind, sequential, lease: session?.id, leaseMs }
}

function sessionClosed(): AlthingError {
  return refusal('closed', 'the session of the node was closed')
}

/** -1 is any version, as in ZooKeeper. */
function versionOf(version: number | undefined): { readonly version?: number } {
  return version === undefined || version === -1 ? {} : { version }
}

function checkedData(data: Uint8Array): Uint8Array {
  if (data === null || types.isUint8Array(data)) return data
  throw invalidArgument('data', typeof data, 'bytes (a Uint8Array)')
}
