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

const maxSwept = 20_000

/** Runs the steps of all clients on the leader of their store. */
export class QueueDuty implements NodeDuty {
  readonly method = jobMethod
  readonly isQueued = true
  readonly leaderCalls = {}
  readonly #cluster: ClusterParts
  readonly #runners = new WeakMap<StoreHost, StepRunner>()
  readonly #clocks = new WeakMap<StoreHost, LeaderClock>()
  /** Each store's revision at the last sweep of receipts. */
  readonly #swept = new WeakMap<StoreHost, number>()
  #sweepAtMs = -Infinity

  constructor(cluster: ClusterParts) {
    this.#cluster = cluster
  }

  serve(request: OwnedRequest, { access, gate, replies }: ServedSession): void {
    const { id, ref, timeoutMs } = request
    gate.atLeader(gate.route, request, () => {
      const { host } = gate
      this.#assertBulk(host)
      const { stamp, steps, wallMs } = callIn(request.body)
      const check = (): void => access.authorizeCommand(accessOf(steps), ref, host.model)
      gate.whenAllowed(id, check, () => {
        this.#clockOf(host).hearCaller(wallMs)
        this.#runnerOf(host)
          .run(withinLimits(steps, host), { timeoutMs }, stamp)
          .then((answers) => replies.reply(id, undefined, () => answers.map(plain)))
          .catch((error: unknown) => replies.fail(id, asAlthingError(error)))
      })
    })
  }

  tick(): void {
    const { world, copies, host } = this.#cluster
    const stores = [...new Set([host, ...copies.values()])].filter((copy) => copy instanceof StoreHost)
    for (const copy of stores) this.#clockOf(copy).sample()
    if (world.clock.monotonicMs() < this.#sweepAtMs) return
    this.#sweepAtMs = world.clock.monotonicMs() + receiptKeptMs
    for (const copy of stores)
      this.#sweep(copy).catch((error: unknown) =>
        reportFailure(
          world,
          'could not delete expired deduplication records of queue calls; trying again at the next interval',
          error,
        ),
      )
  }

  /** Jobs are keys of the store, and are saved with it. */
  forBackup(): BackupSource {
    return { order: 0, list: () => ({}), calls: {} }
  }

  async #sweep(host: StoreHost): Promise<void> {
    const revision = this.#swept.get(host) ?? 0
    this.#swept.set(host, host.model.revision)
    if (!host.group.isLeaderReady) return
    const old = host.model
      .keysIn(prefixRange(receiptsPrefix))
      .filter(({ modRevision }) => modRevision <= revision)
      .slice(0, maxSwept)
    if (old.length === 0) return
    this.#assertBulk(host)
    await new HostBackend(host, this.#cluster.world).write({
      compare: old.map(({ key, modRevision }) => writtenAt(key, modRevision)),
      then: old.map(({ key }) => deleteKey(key)),
    })
  }

  /** `incompatible-peer` tells the client to evaluate by itself. */
  #assertBulk(host: StoreHost): void {
    if (host.mayHaveLiars)
      throw refusal(
        'incompatible-peer',
        'queues cannot run on the leader of a Byzantine fault-tolerant group',
      )
  }

  #clockOf(host: StoreHost): LeaderClock {
    const clock = this.#clocks.get(host) ?? new LeaderClock(this.#cluster.world.clock, host)
    this.#clocks.set(host, clock)
    return clock
  }

  #runnerOf(host: StoreHost): StepRunner {
    const { world } = this.#cluster
    const runner =
      this.#runners.get(host) ?? new StepRunner(world, new HostBackend(host, world), this.#clockOf(host))
    this.#runners.set(host, runner)
    return runner
  }
}

function callIn(body: unknown): { stamp: Stamp; steps: CheckedStep[]; wallMs: number | undefined } {
  const [caller, sequence, isRepeat, steps, wallMs] = Array.isArray(body) ? (body as unknown[]) : []
  const isStamped =
    typeof caller === 'string' && /^[\da-f]{24}$/.test(caller) && Number.isSafeInteger(sequence)
  if (!isStamped || !Array.isArray(steps) || steps.length === 0 || !steps.every(Boolean))
    throw malformed('queue request')
  const checked = (steps as JobStep[]).map((step) => withoutSystemKeys(checkedStep(step)))
  // Only a caller that may write a queue gets a receipt for nothing.
  const namesQueue = checked.some(({ commands }) => commands.length > 0)
  return {
    stamp: { caller, sequence: sequence as number, isRepeat: isRepeat === true && namesQueue },
    steps: checked,
    wallMs: typeof wallMs === 'number' && wallMs > 0 && wallMs < 2 ** 48 ? wallMs : undefined,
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

/** A transaction that needs the same permissions: to read and write each queue, and those of the steps' own keys. */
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

function plain(reply: JobStepReply): object {
  return reply.refused === 'error' ? { ...reply, error: asAlthingError(reply.error).toJSON() } : reply
}
