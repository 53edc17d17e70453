import { bytesFromText, textFromBytes, prefixRange } from '../../../core/base/bytes.ts'
import { isAlthingError } from '../../../core/contracts/errors.ts'
import { pause } from '../../../core/contracts/waiting.ts'
import { childrenRange, nodeKey, nodesPrefix } from '../tree-path.ts'
import type { TreeChange, TreeOperation, TreeSession, WatchKind } from '../tree-types.ts'
import { Tree } from '../tree.ts'
import { checkTreeMulti } from './tree-multi.ts'
import { checkTreeNumbers, numberOf } from './tree-numbers.ts'
import { checkFiredWatches, checkFollowedTrees, type FiredWatch, type FollowedTree } from './tree-watches.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import type { WatchedRight } from '../../../testing/recipe-simulation/recipe-observations.ts'
import { Tally } from '../../../testing/recipe-simulation/tally.ts'
import {
  insisted,
  repeatedly,
  succeeded,
  tried,
  untilClosing,
  type User,
  useWhile,
} from '../../../testing/recipe-simulation/user.ts'
import { type CreateWorkload, Workload } from '../../../testing/recipe-simulation/workload.ts'

const leaseErrors = ['lost', 'lease-not-found']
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
class TreeWorkload extends Workload<Followed> {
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
      const session = await insisted(user, () => tree.session({ ttl: user.configuration.ttlMs }))
      const place = await this.#queueUp(user, tree, session)
      if (place !== undefined && (await this.#untilFirst(user, tree, place, () => false))) return
      await pause(user.world, 50)
    }
  }

  async use(user: User): Promise<void> {
    const tree = new Tree(user)
    await insisted(user, () => prepare(tree))
    await repeatedly(user, tree, () =>
      user.random.chance(0.5) ? this.#useLock(user, tree) : this.#count(user, tree),
    )
  }

  override async observe(user: User): Promise<void> {
    const tree = new Tree(user)
    const { revision } = await insisted(user, () => tree.children('/'))
    const followed = { follower: user.name, after: revision, changes: [] }
    this.#followed.push(followed)
    this.present.set(followed, user.name)
    const following = this.#follow(user, tree, followed)
    await untilClosing(user)
    await tree.close()
    await following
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
    const left = log.model.range({ key: nodeKey(pair[0]) }).kvs[0]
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
    const { random, configuration } = user
    const session = await tried(user, () => tree.session({ ttl: configuration.ttlMs }), leaseErrors)
    if (session === undefined) return
    const place = await this.#queueUp(user, tree, session)
    const untilMs = user.nowMs() + random.pick([2_000, 6_000])
    const isOver = (): boolean => user.isStopping() || user.nowMs() >= untilMs
    if (place !== undefined && (await this.#untilFirst(user, tree, place, isOver))) {
      this.counts.served++
      user.observations.acquired(user, rightOf(place))
      await useWhile(user, () => session.isAlive)
      user.observations.look()
      this.rounds++
    }
    if (place !== undefined) {
      place.hasLeft = true
      if (random.chance(0.5))
        await succeeded(user, () => tree.delete(place.path), ['not-found', 'conflict', ...leaseErrors])
    }
    if (await succeeded(user, () => session.close(), leaseErrors)) this.#mustBeGone(user, place)
  }

  async #queueUp(user: User, tree: Tree, session: TreeSession): Promise<Place | undefined> {
    const path = `${queue}/n-`
    const create = { op: 'create', path, kind: 'ephemeral', sequential: true, session } as const
    const results = await tried(user, () => tree.multi([create]), ['conflict', 'closed', ...leaseErrors])
    const [node] = results ?? []
    if (node === undefined) return undefined
    this.counts.queued++
    return { ...node, session, hasLeft: false }
  }

  /** Waits until the place is first in the queue, by watching its predecessor. */
  async #untilFirst(user: User, tree: Tree, place: Place, isOver: () => boolean): Promise<boolean> {
    const number = numberOf(place.path)
    while (place.session.isAlive && !isOver()) {
      const seen = await tried(user, () => tree.children(queue))
      if (seen === undefined) {
        await pause(user.world, 50)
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
    const event = await tried(user, () => tree.nextChange(path, kind, { after, waitTimeout: '2s' }), [
      'compacted',
    ])
    if (event !== undefined) this.#fired.push({ watcher: user.name, path, kind, after, event })
  }

  /** Increments both nodes. Sometimes it first tries that together with a failing check, which must undo it all. */
  async #count(user: User, tree: Tree): Promise<void> {
    const [left, right] = pair
    const state = await tried(user, () => tree.getData(left))
    if (state === undefined) return
    if (user.random.chance(0.2)) await this.#watch(user, tree, left, 'data', state.revision)
    const data = bytesFromText(String(Number(textFromBytes(state.data)) + 1))
    const set: TreeOperation[] = [
      { op: 'set', path: left, data, version: state.stat.version },
      { op: 'set', path: right, data },
    ]
    if (user.random.chance(0.2)) await this.#mustFail(user, tree, set)
    if (await succeeded(user, () => this.#steps.add(1n, () => tree.multi(set)), ['conflict'])) this.rounds++
  }

  async #mustFail(user: User, tree: Tree, set: readonly TreeOperation[]): Promise<void> {
    const impossible = user.random.shuffle<TreeOperation>([...set, { op: 'check', path: '/pair/nothing' }])
    try {
      await tree.multi(impossible)
    } catch (error) {
      if (isAlthingError(error, 'not-found') || isAlthingError(error, 'conflict')) this.counts.refusedWhole++
      else await tried(user, () => Promise.reject(error))
      return
    }
    user.observations.violated(
      'tree-multi',
      `${user.name} committed a multi-operation although one of its parts had to fail`,
    )
  }

  async #follow(user: User, tree: Tree, followed: Followed): Promise<void> {
    try {
      for await (const change of tree.changes('/', { after: followed.after })) followed.changes.push(change)
    } catch (error) {
      if (!user.isClosing()) throw error
    }
  }

  #mustBeGone(user: User, place: Place | undefined): void {
    if (place === undefined) return
    const [kv] = this.stage.log.model.range({ key: nodeKey(place.path) }).kvs
    if (kv?.createRevision === place.revision)
      user.observations.violated('ephemeral-nodes', `${place.path} is there after its session was closed`)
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
  return {
    name: queue,
    token: revision,
    fence: { key: nodeKey(path), token: revision },
    lost: session.lost,
    get isHeld() {
      return session.isAlive && !place.hasLeft
    },
  }
}

export const createWorkload: CreateWorkload = (stage) => new TreeWorkload(stage)
