// Serves queue calls in a cluster node: it runs the steps of all clients on the leader of their store. Each call
// leaves a receipt in the store, which answers a retry. The leader deletes receipts that have outlived a sweep.
import type { BackupSource } from '../../../cluster/backup/backup-source.ts'
import { malformed } from '../../../cluster/client/protocol.ts'
import type { ClusterParts, NodeDuty } from '../../../cluster/node/node-plugin.ts'
import type { ServedSession } from '../../../cluster/serving/client-session.ts'
import type { OwnedRequest } from '../../../cluster/serving/session-access.ts'
import { StoreHost } from '../../../cluster/store/store-host.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { deleteKey, writtenAt } from '../../../core/block/key-operations.ts'
import { reportFailure } from '../../../core/contracts/background-failure.ts'
import { asAlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { JobStep, JobStepReply } from '../../../core/contracts/job-store.ts'
import type { Operation } from '../../../core/contracts/store.ts'
import { clientMutation, clientRange } from '../../../core/model/system-keys.ts'
import type { StoreCommand } from '../../../core/model/types.ts'
import { type CheckedStep, checkedStep } from '../adapters/store/checked-step.ts'
import { HostBackend, withinLimits } from '../adapters/store/host-backend.ts'
import { jobMethod, receiptKeptMs, receiptsPrefix, type Stamp } from '../adapters/store/receipts.ts'
import { StepRunner } from '../adapters/store/step-runner.ts'
import { prefixOf } from '../model/layout.ts'
import { LeaderClock } from './leader-clock.ts'

interface StoreState {
  readonly clock: LeaderClock
  runner?: StepRunner
  /** The store's revision at the last sweep of receipts. */
  sweptRevision: number
}

const maxSwept = 20_000
const callerId = /^[\da-f]{24}$/
const maxWallMs = 2 ** 48

export class QueueDuty implements NodeDuty {
  readonly method = jobMethod
  readonly isQueued = true
  readonly leaderCalls = {}
  readonly #cluster: ClusterParts
  readonly #stores = new WeakMap<StoreHost, StoreState>()
  #sweepAtMs = -Infinity

  constructor(cluster: ClusterParts) {
    this.#cluster = cluster
  }

  serve(request: OwnedRequest, { access, gate, replies }: ServedSession): void {
    const { id, ref, timeoutMs } = request
    gate.atLeader(gate.route, request, () => {
      const { host } = gate
      this.#assertMayRunSteps(host)
      const { stamp, steps, wallMs } = parseCall(request.body)
      const check = (): void => access.authorizeCommand(accessOf(steps), ref, host.model)
      gate.whenAllowed(id, check, () => {
        const { world } = this.#cluster
        const state = this.#stateOf(host)
        state.clock.hearCaller(wallMs)
        state.runner ??= new StepRunner(world, new HostBackend(host, world), state.clock)
        state.runner
          .run(withinLimits(steps, host), { timeoutMs }, stamp)
          .then((answers) => replies.reply(id, undefined, () => answers.map(wireForm)))
          .catch((error: unknown) => replies.fail(id, asAlthingError(error)))
      })
    })
  }

  tick(): void {
    const { world, copies, host } = this.#cluster
    const stores = [...new Set([host, ...copies.values()])].filter((replica) => replica instanceof StoreHost)
    for (const replica of stores) this.#stateOf(replica).clock.sample()
    if (world.clock.monotonicMs() < this.#sweepAtMs) return
    this.#sweepAtMs = world.clock.monotonicMs() + receiptKeptMs
    const message =
      'could not delete expired deduplication records of queue calls; trying again at the next interval'
    for (const replica of stores) this.#sweep(replica).catch((error) => reportFailure(world, message, error))
  }

  /** Adds nothing to a backup, because jobs are keys of the store and are saved with it. */
  forBackup(): BackupSource {
    return { order: 0, list: () => ({}), calls: {} }
  }

  async #sweep(host: StoreHost): Promise<void> {
    const state = this.#stateOf(host)
    const revision = state.sweptRevision
    state.sweptRevision = host.model.revision
    if (!host.group.isLeaderReady) return
    const expired = host.model
      .keysIn(prefixRange(receiptsPrefix))
      .filter(({ modRevision }) => modRevision <= revision)
      .slice(0, maxSwept)
    if (expired.length === 0) return
    this.#assertMayRunSteps(host)
    await new HostBackend(host, this.#cluster.world).write({
      compare: expired.map(({ key, modRevision }) => writtenAt(key, modRevision)),
      then: expired.map(({ key }) => deleteKey(key)),
    })
  }

  /** Refuses with `incompatible-peer`, which tells the client to run the queue model itself. */
  #assertMayRunSteps(host: StoreHost): void {
    const message = 'queues cannot run on the leader of a Byzantine fault-tolerant group'
    if (host.mayHaveLiars) throw refusal('incompatible-peer', message)
  }

  #stateOf(host: StoreHost): StoreState {
    const { clock } = this.#cluster.world
    const state = this.#stores.get(host) ?? { clock: new LeaderClock(clock, host), sweptRevision: 0 }
    this.#stores.set(host, state)
    return state
  }
}

function parseCall(body: unknown): { stamp: Stamp; steps: CheckedStep[]; wallMs: number | undefined } {
  const [caller, sequence, isRepeat, steps, wallMs] = Array.isArray(body) ? (body as unknown[]) : []
  const isStamped = typeof caller === 'string' && callerId.test(caller) && Number.isSafeInteger(sequence)
  if (!isStamped || !Array.isArray(steps) || steps.length === 0 || !steps.every(Boolean))
    throw malformed('queue request')
  const checked = (steps as JobStep[]).map((step) => withoutSystemKeys(checkedStep(step)))
  // A repeat gets a receipt even if it changes nothing, so allow that only to a caller that may write a queue.
  const namesQueue = checked.some(({ commands }) => commands.length > 0)
  return {
    stamp: { caller, sequence: sequence as number, isRepeat: isRepeat === true && namesQueue },
    steps: checked,
    wallMs: typeof wallMs === 'number' && wallMs > 0 && wallMs < maxWallMs ? wallMs : undefined,
  }
}

function withoutSystemKeys(step: CheckedStep): CheckedStep {
  const { txn, unlessKeysIn, orKeysIn } = step
  return {
    ...step,
    txn: txn && clientMutation({ type: 'txn', compare: txn.compare, then: txn.then, else: [] }),
    unlessKeysIn: unlessKeysIn && clientRange(unlessKeysIn),
    orKeysIn: orKeysIn && clientRange(orKeysIn),
  }
}

/** Returns a transaction that needs the same permissions as the steps: for each queue, and for their own keys. */
function accessOf(steps: readonly JobStep[]): StoreCommand {
  const then: Operation[] = steps.flatMap(({ txn }) => txn?.then ?? [])
  for (const { unlessKeysIn, orKeysIn } of steps)
    for (const range of [unlessKeysIn, orKeysIn])
      if (range !== undefined) then.push({ ...range, op: 'range' })
  for (const queue of new Set(steps.flatMap(({ commands }) => commands.map((command) => command.queue)))) {
    const range = prefixRange(prefixOf(queue))
    then.push({ op: 'range', ...range }, { op: 'delete', ...range })
  }
  const compare = steps.flatMap(({ txn }) => txn?.compare ?? [])
  return { session: 0, sequence: 0, acknowledged: 0, type: 'txn', compare, then, else: [] }
}

function wireForm(reply: JobStepReply): object {
  return reply.refused === 'error' ? { ...reply, error: asAlthingError(reply.error).toJSON() } : reply
}
