import { bytesFromText, textFromBytes, prefixRange } from '../../../core/base/bytes.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import { childrenRange, nodeKey, nodesPrefix } from '../tree-path.ts'
import type { TreeChange, TreeOperation, TreeSession, WatchKind } from '../tree-types.ts'
import { Tree } from '../tree.ts'
import { checkTreeMulti } from './tree-multi.ts'
import { checkTreeNumbers, numberOf } from './tree-numbers.ts'
import { checkFiredWatches, checkFollowedTrees, type FiredWatch, type FollowedTree } from './tree-watches.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import { heldWhile, type WatchedRight } from '../../../testing/recipe-simulation/recipe-observations.ts'
import { Tally } from '../../../testing/recipe-simulation/tally.ts'
import { leaseLossCodes, type User } from '../../../testing/recipe-simulation/user.ts'
import { Workload } from '../../../testing/recipe-simulation/workload.ts'

const queue = '/queue'
const pair = ['/pair/left', '/pair/right'] as const

/** A place in the lock's queue: an ephemeral sequential node. */
interface Place {
  readonly path: string
  readonly revision: number
  readonly session: TreeSession
  hasLeft: boolean
}

type Followed = FollowedTree & { readonly changes: TreeChange[] }

/**
 * Simulated users take a lock by queueing ephemeral sequential nodes, each watching its predecessor. They also
 * increment two nodes in one `multi`. Observers watch the whole tree.
 */
export class TreeWorkload extends Workload<Followed> {
  readonly leavesNothingUnder = [childrenRange(queue).key]
  readonly #fired: FiredWatch[] = []
  /** What every observer has seen, including observers that have crashed. */
  readonly #followed: Followed[] = []
  readonly #steps = new Tally()
  readonly counts = { queued: 0, served: 0, refusedWhole: 0 }

  /** For the takeover test: acquires the lock, which the next user gets only after this one is killed. */
  async take(user: User): Promise<void> {
    const tree = new Tree(user)
    for (;;) {
      const session = await user.insisted(() => tree.session({ ttl: user.ttlMs }))
      const place = await this.#queueUp(user, tree, session)
      if (place !== undefined && (await this.#untilFirst(user, tree, place, () => false))) return
      await user.pause(50)
    }
  }

  async use(user: User): Promise<void> {
    const tree = new Tree(user)
    await user.insisted(() => prepare(tree))
    await user.repeatWith(tree, () =>
      user.random.chance(0.5) ? this.#useLock(user, tree) : this.#count(user, tree),
    )
  }

  override async observe(user: User): Promise<void> {
    const tree = new Tree(user)
    const { revision } = await user.insisted(() => tree.children('/'))
    const followed: Followed = { follower: user.name, after: revision, changes: [] }
    this.#followed.push(followed)
    this.present.set(followed, user.name)
    const follow = async (): Promise<void> => {
      for await (const change of tree.changes('/', { after: revision })) followed.changes.push(change)
    }
    await user.observeWith(tree, [follow()])
  }

  /** Checks that every ephemeral node is attached to a lease. */
  override look(): void {
    const { log, observations } = this.stage
    for (const { key, lease } of log.model.range(childrenRange(queue)).kvs)
      if (lease === 0)
        observations.violated('ephemeral-nodes', `${key} is attached to a lease that belongs to no session`)
  }

  override hasConverged(): boolean {
    const { configuration, log } = this.stage
    return (
      this.present.size === configuration.observers &&
      [...this.present.keys()].every(({ after, changes }) => {
        const lastRevision = changes.at(-1)?.revision ?? after
        return log.events.between(prefixRange(nodesPrefix), lastRevision + 1, Infinity).length === 0
      })
    )
  }

  override judge(): InvariantViolation | undefined {
    const { log } = this.stage
    const left = this.stored(nodeKey(pair[0]))
    return (
      checkTreeNumbers(queue, log.events) ??
      checkTreeMulti(pair, log.events) ??
      this.#steps.judge('number of steps', BigInt((left?.version ?? 1) - 1)) ??
      checkFiredWatches(this.#fired, log.events) ??
      checkFollowedTrees(this.#followed, log.events)
    )
  }

  override reached(): Readonly<Record<string, number>> {
    const changes = this.#followed.flatMap((each) => each.changes)
    const resyncs = changes.filter(({ type }) => type === 'resync').length
    const seen = { watchesFired: this.#fired.length, changesTold: changes.length, resyncs }
    return { ...this.counts, ...seen, steps: this.#steps.sureCount, unknownSteps: this.#steps.unknownCount }
  }

  /** Takes, holds and releases the lock, as in ZooKeeper's lock recipe. */
  async #useLock(user: User, tree: Tree): Promise<void> {
    const { random } = user
    const session = await user.tried(() => tree.session({ ttl: user.ttlMs }), leaseLossCodes)
    if (session === undefined) return
    const place = await this.#queueUp(user, tree, session)
    const untilMs = user.nowMs() + random.pick([2_000, 6_000])
    const isOver = (): boolean => user.isStopping() || user.nowMs() >= untilMs
    if (place !== undefined && (await this.#untilFirst(user, tree, place, isOver))) {
      this.counts.served++
      user.observations.acquired(user, rightOf(place))
      await user.useWhile(() => session.isAlive)
      user.observations.look()
      this.rounds++
    }
    if (place !== undefined) {
      place.hasLeft = true
      if (random.chance(0.5))
        await user.succeeded(() => tree.delete(place.path), ['not-found', 'conflict', ...leaseLossCodes])
    }
    if (await user.succeeded(() => session.close(), leaseLossCodes)) this.#mustBeGone(user, place)
  }

  async #queueUp(user: User, tree: Tree, session: TreeSession): Promise<Place | undefined> {
    const path = `${queue}/n-`
    const create = { op: 'create', path, kind: 'ephemeral', sequential: true, session } as const
    const results = await user.tried(() => tree.multi([create]), ['conflict', 'closed', ...leaseLossCodes])
    const [node] = results ?? []
    if (node === undefined) return undefined
    this.counts.queued++
    return { ...node, session, hasLeft: false }
  }

  /** Waits until the place is first in the queue, by watching its predecessor. */
  async #untilFirst(user: User, tree: Tree, place: Place, isOver: () => boolean): Promise<boolean> {
    const number = numberOf(place.path)
    while (place.session.isAlive && !isOver()) {
      const seen = await user.tried(() => tree.children(queue))
      if (seen === undefined) {
        await user.pause(50)
        continue
      }
      const before = seen.names.filter((name) => numberOf(name) < number).at(-1)
      if (before === undefined) return place.session.isAlive
      if (user.random.chance(0.2)) await this.#watch(user, tree, queue, 'child', seen.revision)
      else await this.#watch(user, tree, `${queue}/${before}`, 'exist', seen.revision)
    }
    return false
  }

  async #watch(user: User, tree: Tree, path: string, kind: WatchKind, after: number): Promise<void> {
    const nextChange = () => tree.nextChange(path, kind, { after, waitTimeout: '2s' })
    const event = await user.tried(nextChange, ['compacted'])
    if (event !== undefined) this.#fired.push({ watcher: user.name, path, kind, after, event })
  }

  /** Increments both nodes. Sometimes it first tries that together with a failing check, which must undo it all. */
  async #count(user: User, tree: Tree): Promise<void> {
    const [left, right] = pair
    const state = await user.tried(() => tree.getData(left))
    if (state === undefined) return
    if (user.random.chance(0.2)) await this.#watch(user, tree, left, 'data', state.revision)
    const data = bytesFromText(String(Number(textFromBytes(state.data)) + 1))
    const set: TreeOperation[] = [
      { op: 'set', path: left, data, version: state.stat.version },
      { op: 'set', path: right, data },
    ]
    if (user.random.chance(0.2)) await this.#mustFail(user, tree, set)
    if (await user.succeeded(() => this.#steps.add(1n, () => tree.multi(set)), ['conflict'])) this.rounds++
  }

  async #mustFail(user: User, tree: Tree, set: readonly TreeOperation[]): Promise<void> {
    const impossible = user.random.shuffle<TreeOperation>([...set, { op: 'check', path: '/pair/nothing' }])
    try {
      await tree.multi(impossible)
    } catch (error) {
      if (isAlthingError(error, 'not-found') || isAlthingError(error, 'conflict')) this.counts.refusedWhole++
      else await user.tried(() => Promise.reject(error))
      return
    }
    user.violated(
      'tree-multi',
      `${user.name} committed a multi-operation although one of its parts had to fail`,
    )
  }

  #mustBeGone(user: User, place: Place | undefined): void {
    if (place !== undefined && this.stored(nodeKey(place.path))?.createRevision === place.revision)
      user.violated('ephemeral-nodes', `${place.path} is there after its session was closed`)
  }
}

async function prepare(tree: Tree): Promise<void> {
  const data = bytesFromText('0')
  const paths = [queue, '/pair', ...pair]
  try {
    await tree.multi(paths.map((path) => ({ op: 'create', path, data }) as const))
  } catch (error) {
    if (!isAlthingError(error, 'conflict')) throw error
    // Another user created the nodes, or an earlier attempt of this one did.
    await tree.getData(queue)
  }
}

function rightOf(place: Place): WatchedRight {
  const { path, revision, session } = place
  const fence = { key: nodeKey(path), token: revision }
  const right = { name: queue, token: revision, fence, lost: session.lost }
  return heldWhile(() => session.isAlive && !place.hasLeft, right)
}
