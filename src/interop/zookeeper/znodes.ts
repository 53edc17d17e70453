// ZooKeeper's data, on the tree block. Reads use the node's own replica. Writes go through the planner that
// `althing.tree` uses too. Each access must pass the znode's ACL and the caller's permissions on store keys.
import { authorizeRead } from '../../cluster/access/requirements.ts'
import type { KeyRange } from '../../core/contracts/store.ts'
import type { TreeNode } from '../../blocks/tree/tree-node.ts'
import { childrenRange, isPath, nameOf, nodeKey } from '../../blocks/tree/tree-path.ts'
import { type StepResult as PlannedStep, TreePlan } from '../../blocks/tree/tree-plan.ts'
import type { EndpointHost, EndpointStore } from '../endpoints/endpoint-host.ts'
import { errorNumbers, type ReplyOf, type Step, type StepResult } from './records.ts'
import { admits, permissionBits, shownAcl } from './znodes-acl.ts'
import { done, refused, stepsOf } from './znodes-answers.ts'
import { pathOfNode, TreeReplica } from './znodes-copy.ts'
import {
  builtIn,
  builtInNode,
  errorNumberOf,
  fitting,
  type SingleRequest,
  stepOf,
  wireStat,
} from './znodes-steps.ts'
import { TreeSweeper } from './znodes-sweeper.ts'
import {
  type ReadName,
  type WriteRequest,
  type ZnodeAnswer,
  type ZnodeCaller,
  type ZnodeChange,
  ZnodeRefusal,
  type ZnodeWritten,
} from './znodes-types.ts'
import { type Committed, type Outcome, TreeWriter } from './znodes-writer.ts'

export interface ZnodesOptions {
  /** How often empty containers and expired TTL znodes are deleted. Default 60,000, as in ZooKeeper. */
  readonly sweepMs?: number | undefined
}

type Host = Pick<EndpointHost, 'world' | 'node'> & { readonly own: EndpointStore }

const { ok, noNode, noAuth } = errorNumbers

export class Znodes {
  readonly #node: Host['node']
  readonly #replica: TreeReplica
  readonly #writer: TreeWriter
  readonly #sweeper: TreeSweeper

  constructor({ world, node, own }: Host, { sweepMs = 60_000 }: ZnodesOptions = {}) {
    const replica = new TreeReplica(world, node.host)
    this.#node = node
    this.#replica = replica
    this.#writer = new TreeWriter(world, replica)
    this.#sweeper = new TreeSweeper({ world, replica, writer: this.#writer, store: own, sweepMs })
  }

  /** The revision of the node's own replica, which all reads use. */
  get zxid(): number {
    return this.#replica.revision
  }

  /** Reads synchronously. `exists` of a missing znode answers `noNode`. Throws if the replica has failed. */
  read<Name extends ReadName>(caller: ZnodeCaller, name: Name, path: string): ZnodeAnswer<ReplyOf<Name>> {
    const { failure } = this.#node.host.group
    if (failure !== undefined) throw failure
    try {
      const node = this.#find(caller, path)
      if (node === undefined) return { error: noNode }
      const bits = permissionBits.read | (name === 'getACL' ? permissionBits.admin : 0)
      if (name !== 'exists' && !admits(node.acl, bits, caller.identities)) return { error: noAuth }
      return { error: ok, body: this.#answer(caller, name, path, node) as ReplyOf<Name> }
    } catch (error) {
      return { error: errorNumberOf(error) }
    }
  }

  multiRead(caller: ZnodeCaller, steps: readonly Step[]): ZnodeAnswer<readonly StepResult[]> {
    const results: StepResult[] = []
    for (const { op, body: request } of steps) {
      if (op !== 'getData' && op !== 'getChildren') return { error: errorNumbers.badArguments }
      const { error, body } = this.read(caller, op, request.path)
      results.push(body === undefined ? { op: 'error', body: { error } } : ({ op, body } as StepResult))
    }
    return { error: ok, body: results }
  }

  /** Lists the ephemeral znodes of the caller's session whose paths begin with `prefix`. */
  ephemerals({ session }: ZnodeCaller, prefix: string): readonly string[] {
    const keys = this.#node.host.model.lease(session)?.keys ?? []
    return keys.flatMap((key) => pathOfNode(key) ?? []).filter((path) => path.startsWith(prefix))
  }

  /** Whether the caller may watch this znode, by its permissions on keys and by `acl` (default: the znode's own). */
  mayWatch(caller: ZnodeCaller, path: string, acl?: ZnodeChange['acl']): boolean {
    try {
      if (acl !== undefined) this.#authorize(caller, () => ({ key: nodeKey(path) }))
      return admits(acl ?? this.#find(caller, path)?.acl, permissionBits.read, caller.identities)
    } catch {
      return false
    }
  }

  // Calls are independent: to keep a session's order, wait for one before the next. A refused `multi` answers `ok`,
  // with an error for each step. Rejects with the store's error when the cluster cannot decide. The outcome may then
  // be unknown, so close the connection.
  async write(caller: ZnodeCaller, request: WriteRequest): Promise<ZnodeWritten> {
    return (await this.writeRun(caller, [request]))[0] as ZnodeWritten
  }

  /** Like {@link write}, for as many leading requests as can share one commit (at least one). The rest do not run. */
  async writeRun(caller: ZnodeCaller, requests: readonly WriteRequest[]): Promise<readonly ZnodeWritten[]> {
    const run = requests.map(stepsOf)
    /** For each request, the step that it has reached. */
    const reached: number[] = []
    let committed: Committed
    try {
      const leases = this.#ttlLeases(run.flat())
      // If a lease has ended, its znode is gone too, and the plan will find that.
      if (leases.length > 0)
        await Promise.allSettled(leases.map((lease) => caller.store.keepLeaseAlive(lease)))
      committed = await this.#writer.commit({
        store: caller.store,
        fence: caller.fence,
        // A refusal reveals a znode, so it needs permission to read it. The store checks the other permissions.
        beforeRead: (path) => this.#authorize(caller, () => ({ key: nodeKey(path) })),
        permit: ({ acl }, permission) => {
          if (!admits(acl, permissionBits[permission], caller.identities)) throw new ZnodeRefusal('noAuth')
        },
        changes: run.map((steps, index) => (plan) => {
          this.#checkFence(caller)
          return steps.map((step, at) => {
            reached[index] = at
            return fitting(plan.apply(stepOf(step, caller, plan)))
          })
        }),
      })
    } catch (refusal) {
      // The store refuses a transaction as a whole.
      return [refused(requests[0] as WriteRequest, refusal, 0, this.zxid)]
    }
    const { revision: zxid } = committed
    return this.#exactOutcomes(caller, run, committed).map((outcome, index) => {
      const request = requests[index] as WriteRequest
      return 'results' in outcome
        ? done(request, outcome.results, zxid)
        : refused(request, outcome.refusal, reached[index] ?? 0, zxid)
    })
  }

  /** Resolves when the node's replica has every write that was acknowledged before the call. */
  sync(): Promise<void> {
    return this.#replica.sync()
  }

  close(): void {
    this.#sweeper.close()
    this.#replica.close()
  }

  #checkFence({ fence }: ZnodeCaller): void {
    if (fence === undefined) return
    const kv = this.#node.host.model.get(fence.key)
    if (kv?.modRevision !== fence.value)
      throw new ZnodeRefusal(kv === undefined ? 'sessionExpired' : 'sessionMoved')
  }

  #find(caller: ZnodeCaller, path: string): TreeNode | undefined {
    if (builtIn.has(path)) return builtInNode
    if (!isPath(path)) return undefined
    this.#authorize(caller, () => ({ key: nodeKey(path) }))
    return this.#replica.node(path)
  }

  /** Checks permissions, since a read of the node's own replica bypasses the store's. Throws `permission-denied`. */
  #authorize({ principal }: ZnodeCaller, range: () => KeyRange): void {
    const { access } = this.#node
    if (access.isEnabled) authorizeRead(access.principal(principal).rightsIn(undefined), range())
  }

  #answer(caller: ZnodeCaller, name: ReadName, path: string, node: TreeNode): ReplyOf<ReadName> {
    switch (name) {
      case 'exists':
        return { stat: wireStat(path, node) }
      case 'getData':
        return { data: node.data, stat: wireStat(path, node) }
      case 'getACL':
        return { acl: shownAcl(node.acl, caller.identities), stat: wireStat(path, node) }
      case 'getChildren':
      case 'getChildren2': {
        const children = builtIn.get(path) ?? this.#children(caller, path)
        return name === 'getChildren' ? { children } : { children, stat: wireStat(path, node) }
      }
      case 'getAllChildrenNumber':
        return { count: builtIn.get(path)?.length ?? this.#descendants(caller, path) }
    }
  }

  #children(caller: ZnodeCaller, path: string): readonly string[] {
    const range = childrenRange(path)
    this.#authorize(caller, () => range)
    const names: string[] = []
    for (const { key } of this.#replica.keysIn(range)) {
      const name = key.slice(range.key.length)
      const child = name.includes('%') ? pathOfNode(key) : name
      if (child !== undefined) names.push(nameOf(child))
    }
    return path === '/' && !names.includes('zookeeper') ? [...names, 'zookeeper'] : names
  }

  #descendants(caller: ZnodeCaller, path: string): number {
    let total = path === '/' ? builtIn.size : 0
    for (let levels = 1; ; levels++) {
      const range = childrenRange(path, levels)
      this.#authorize(caller, () => range)
      const count = this.#replica.count(range)
      if (count === 0) return total
      total += count
    }
  }

  /** Returns the leases of the `ttl` nodes of `althing.tree` that get new data, which starts their time again. */
  #ttlLeases(requests: readonly SingleRequest[]): readonly number[] {
    return requests.flatMap(({ op, body: { path } }) => {
      if (op !== 'setData' || !isPath(path)) return []
      const kv = this.#node.host.model.get(nodeKey(path))
      return kv !== undefined && kv.lease !== 0 && this.#replica.node(path)?.kind === 'ttl' ? kv.lease : []
    })
  }

  // Corrects the stats of changed znodes, which show more than the plan compared: for example, the version after a
  // `setData` at any version. If the znode is still as the change left it, its stat is read from the replica.
  // Otherwise the steps are planned again on the state just before the change.
  #exactOutcomes(
    caller: ZnodeCaller,
    run: readonly (readonly SingleRequest[])[],
    { outcomes, revision, nowMs }: Committed,
  ): readonly Outcome[] {
    const [head] = outcomes
    if (head === undefined || !('results' in head) || !run.some((steps) => steps.some(updatesZnode)))
      return outcomes
    const only = outcomes.length === 1 && head.results.length === 1 ? head.results[0] : undefined
    const node = only && this.#replica.node(only.path)
    const isAsLeft =
      node?.mzxid === revision && node.pzxid < revision && node.aversion === only?.node?.aversion
    if (only && isAsLeft) return [{ results: [{ path: only.path, node }] }]
    const plan = new TreePlan({ read: (path) => this.#replica.read(path, revision - 1), nowMs })
    const replan = (request: SingleRequest, planned: PlannedStep): PlannedStep => {
      const step = stepOf(request, caller, plan)
      const result = plan.apply(
        step.op === 'create' ? { ...step, path: planned.path, sequential: false } : step,
      )
      return updatesZnode(request) ? result : planned
    }
    try {
      return outcomes.map((outcome, index) =>
        'results' in outcome
          ? {
              results: outcome.results.map((planned, at) =>
                replan(run[index]?.[at] as SingleRequest, planned),
              ),
            }
          : outcome,
      )
    } catch {
      // That state has just been compacted away. The change itself is committed, and must be answered.
      return outcomes
    }
  }
}

function updatesZnode({ op }: SingleRequest): boolean {
  return op === 'setData' || op === 'setACL'
}
