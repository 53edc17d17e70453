import type { ProducerStamp, TopicSettings } from '../../../core/contracts/log.ts'
import { PartitionHistory } from './partition-history.ts'
import type { InvariantViolation } from '../../../testing/invariants/violation.ts'
import { LogUser, type WatchedPartition } from './log-user.ts'
import type { User } from '../../../testing/recipe-simulation/user.ts'
import { Workload } from '../../../testing/recipe-simulation/workload.ts'

const retentionMs = 4_000
/** A reader aborts a transaction that has been open this long. */
const timeoutMs = 1_500

/** A user's two producers, one of them for transactions. Each restart of the user starts a new epoch. */
class Producers {
  readonly #user: User
  #sequence = 0

  constructor(user: User) {
    this.#user = user
  }

  /** Sequence numbers leave gaps, so that a stale append can use one. */
  next(kind: 'plain' | 'transactional'): ProducerStamp {
    const [name, life] = this.#user.name.split('.')
    this.#sequence += 2
    const id = kind === 'plain' ? `${name}` : this.#user.name
    return { id, epoch: Number(life), sequence: this.#sequence }
  }
}

/** Simulates the log contract alone. Users append in every mode, trim and read; observers tail every partition. */
export class LogWorkload extends Workload {
  readonly leavesNothingUnder = []
  readonly counts = {
    appends: 0,
    unanswered: 0,
    retries: 0,
    staleAppends: 0,
    commits: 0,
    aborts: 0,
    abortsByReaders: 0,
    trims: 0,
    recordsRead: 0,
    topicsMadeAgain: 0,
  }
  readonly #topics: readonly TopicSettings[] = [
    { name: 'plain', partitions: 1 },
    { name: 'keyed', partitions: 1, compact: true },
    this.stage.random('topics').chance(0.5)
      ? { name: 'bounded', partitions: 1, retentionMs }
      : { name: 'bounded', partitions: 1, retentionBytes: 2_000 },
  ]
  readonly #partitions = this.#topics.map((topic) => this.#watch(topic))
  readonly #plain = this.#partitions[0] as WatchedPartition

  async use(user: User): Promise<void> {
    const client = await this.#open(user)
    const producers = new Producers(user)
    const work = (partition: WatchedPartition) =>
      user.repeat(() => this.#step(client, partition, producers), 100)
    await Promise.all([...this.#partitions.map(work), this.#recreateTopic(client)])
  }

  override async observe(user: User): Promise<void> {
    const client = await this.#open(user)
    await Promise.all(this.#partitions.map((partition) => this.#follow(client, partition)))
  }

  /** The last phase: reads everything from each replica, and leaves a transaction open for `takeOver` to abort. */
  async take(user: User): Promise<void> {
    const client = await this.#open(user)
    for (let replica = 0; replica < user.configuration.nodes; replica++) {
      this.stage.handOverPartitions()
      await user.pause(200)
      await Promise.all(this.#partitions.map((partition) => this.#readAll(client, partition)))
    }
    const draft = client.draft(this.#plain, {
      producer: new Producers(user).next('transactional'),
      transaction: 1,
    })
    while (!(await client.send(draft)));
  }

  override async takeOver(user: User): Promise<void> {
    await this.#readAll(await LogUser.open(user), this.#plain, this.#plain.history.known.highWatermark)
  }

  override judge(): InvariantViolation | undefined {
    return this.#partitions.map(({ history }) => history.judge()).find((each) => each !== undefined)
  }

  override reached(): Readonly<Record<string, number>> {
    const [, keyed, bounded] = this.#partitions
    const compacted = keyed?.history.passedOver ?? 0
    const expired = bounded?.history.known.start ?? 0
    return { ...this.counts, recordsCompactedOrAborted: compacted, recordsPastRetention: expired }
  }

  #watch(topic: TopicSettings): WatchedPartition {
    const { name, compact = false } = topic
    const { configuration, nowMs } = this.stage
    // Allow for clock drift. A clock that was stepped can make any record seem old.
    const isTimed = topic.retentionMs !== undefined && !configuration.faultPlan.has('clock-step')
    const boundedMs = isTimed ? retentionMs * 0.8 : 0
    const keptMs = name === 'bounded' ? boundedMs : undefined
    const history = new PartitionHistory({ name, isCompacted: compact, keptMs }, nowMs)
    return { topic: name, partition: 0, history }
  }

  async #open(user: User): Promise<LogUser> {
    const client = await LogUser.open(user)
    await Promise.all(this.#topics.map((topic) => user.insisted(() => client.log.create(topic))))
    return client
  }

  /** One random action: a stamped append, a transaction, a plain append, a read, a query of the state, or a trim. */
  async #step(client: LogUser, partition: WatchedPartition, producers: Producers): Promise<void> {
    const { random } = client.user
    const { start, highWatermark } = partition.history.known
    const draw = random.float()
    if (draw < 0.5) await this.#appendStamped(client, partition, producers.next('plain'))
    else if (draw < 0.65) await this.#transact(client, partition, producers)
    else if (draw < 0.8) {
      const draft = client.draft(partition, { acks: random.pick(['none', 'leader', 'quorum'] as const) })
      await client.send(draft)
      client.drop(draft)
    } else if (draw < 0.9) await client.read(partition, random.integer(start, highWatermark))
    else if (draw < 0.98 || partition !== this.#plain) await client.state(partition)
    else {
      await client.trim(partition, random.integer(0, Math.floor((start + highWatermark) / 2)))
      this.counts.trims++
    }
  }

  /** Appends with a producer stamp. Sometimes repeats it, failed or not, and sometimes sends a stale one next. */
  async #appendStamped(client: LogUser, partition: WatchedPartition, producer: ProducerStamp): Promise<void> {
    const { random } = client.user
    const draft = client.draft(partition, { producer })
    let isStored = await client.send(draft)
    if (!isStored) this.counts.unanswered++
    if (random.chance(isStored ? 0.15 : 0.7)) {
      isStored = (await client.send(draft)) || isStored
      this.counts.retries++
    }
    client.drop(draft)
    if (!isStored) return
    this.counts.appends++
    this.rounds++
    if (!random.chance(0.1)) return
    const older = random.chance(0.5) ? { epoch: producer.epoch - 1 } : { sequence: producer.sequence - 1 }
    const stale = client.draft(partition, { producer: { ...producer, ...older } })
    await client.send(stale, ['stale-token'])
    client.drop(stale)
    this.counts.staleAppends++
  }

  async #transact(client: LogUser, partition: WatchedPartition, producers: Producers): Promise<void> {
    const { random } = client.user
    const { id, sequence: transaction } = producers.next('transactional')
    for (let left = random.integer(1, 2); left > 0; left--) {
      const draft = client.draft(partition, { producer: producers.next('transactional'), transaction })
      await client.send(draft, ['stale-token'])
      client.drop(draft)
      await client.user.pause(random.exponential(random.pick([10, 400])))
    }
    const outcome = random.chance(0.6) ? 'commit' : 'abort'
    await client.end(partition, { producer: id, transaction, outcome })
    this.counts[`${outcome}s`]++
  }

  /** Checks that a topic that is removed and created again starts empty. */
  async #recreateTopic({ user, log }: LogUser): Promise<void> {
    if (!user.random.chance(0.2)) return
    const topic = { name: `of-${user.name}`, partitions: 1 }
    const partition = { topic: topic.name, partition: 0 }
    const records = [{ value: user.random.bytes(500) }]
    // An embedded store stops when it has no space for a partition's directory.
    const create = (): Promise<boolean> => user.succeeded(() => log.create(topic), ['disk-failed'])
    if (!(await create())) return
    if (!(await user.succeeded(() => log.append(partition, { records })))) return
    if (!(await user.succeeded(() => log.remove(topic.name), ['not-found']))) return
    if (!(await create())) return
    const state = await user.tried(() => log.state(partition))
    if (state === undefined) return
    this.counts.topicsMadeAgain++
    if (state.highWatermark > 0) user.violated('stored-once', `${topic.name} is not empty`)
  }

  async #follow(client: LogUser, partition: WatchedPartition): Promise<void> {
    const { user } = client
    let offset = 0
    let movedMs = user.nowMs()
    while (!user.isClosing()) {
      offset = Math.max(offset, partition.history.known.start)
      const reply = await client.read(partition, offset, 500)
      this.counts.recordsRead += reply?.records.length ?? 0
      if (reply === undefined) await user.pause(50)
      else if (reply.next > offset) [offset, movedMs] = [reply.next, user.nowMs()]
      else if (user.nowMs() - movedMs > timeoutMs) {
        await this.#abortOpen(client, partition)
        movedMs = user.nowMs()
      }
    }
  }

  /** Aborts the partition's open transactions, and resolves with its high watermark. */
  async #abortOpen(client: LogUser, partition: WatchedPartition): Promise<number | undefined> {
    const state = await client.state(partition)
    for (const { producer, transaction } of state?.open ?? []) {
      await client.end(partition, { producer, transaction, outcome: 'abort' })
      this.counts.abortsByReaders++
    }
    return state?.highWatermark
  }

  async #readAll(client: LogUser, partition: WatchedPartition, from = 0): Promise<void> {
    let end: number | undefined
    while (end === undefined) end = await this.#abortOpen(client, partition)
    for (let offset = from; offset < end;) {
      offset = Math.max(offset, partition.history.known.start)
      offset = (await client.read(partition, offset, 100))?.next ?? offset
    }
  }
}
