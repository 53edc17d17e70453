import { decorated } from '../../../core/base/decorated.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import type { Store } from '../../../core/contracts/store.ts'
import { deleteKey, putJson, recordIn } from '../../../core/block/key-operations.ts'
import { topicPrefix } from '../topic-keys.ts'
import { TopicService } from '../topic-service.ts'
import { firstViolation, type InvariantViolation } from '../../../testing/invariants/violation.ts'
import type { User } from '../../../testing/recipe-simulation/user.ts'
import { Workload } from '../../../testing/recipe-simulation/workload.ts'
import { everPut } from '../../../testing/checkers/event-log.ts'

const topic = 'changes'
const source = '/data/'
const copy = '/copy'
const keys = ['a', 'b', 'c', 'd'].map((name) => source + name)

interface Change {
  readonly key: string
  readonly revision: number
  /** Unique to each put, and `undefined` for a delete. */
  readonly value: number | undefined
}

/** Simulates change feeds. Every user changes a few keys, and runs their feed and a sink that copies them back. */
export class FeedWorkload extends Workload {
  readonly leavesNothingUnder = []
  override readonly takeOverMs = this.stage.configuration.ttlMs + 2_500
  readonly counts = { writes: 0, published: 0, resyncs: 0 }
  /** The ranges of revisions that a watch skipped in a resync. */
  readonly #gaps: { readonly fromRevision: number; readonly revision: number }[] = []
  #published: Change[] = []
  #lastValue = 0

  async use(user: User): Promise<void> {
    const write = async (): Promise<void> => {
      const chosen = user.random.shuffle(keys).slice(0, user.random.integer(1, 2))
      const then = chosen.map((key) =>
        user.random.chance(0.3) ? deleteKey(key) : putJson(key, ++this.#lastValue),
      )
      if (await user.succeeded(() => user.store.txn({ then }))) this.counts.writes = ++this.rounds
    }
    await user.repeatWith(this.#start(user), write, 50)
  }

  async take(user: User): Promise<void> {
    await this.#untilCopied(user, this.#start(user))
  }

  override async takeOver(user: User): Promise<void> {
    const service = this.#start(user)
    await user.pause(1_000)
    await this.#untilCopied(user, service)
  }

  override judge(): InvariantViolation | undefined {
    this.counts.published = this.#published.length
    return (
      firstViolation('fed-once', keys, (key) => this.#wrongInTopic(key)) ??
      firstViolation('fed-once', keys, (key) => this.#wrongInCopy(key))
    )
  }

  #start(user: User): TopicService {
    const store = decorated(user.store, { watch: this.#watchOf(user.store) })
    const { ttlMs: ttl, things: partitions } = user.configuration
    const service = new TopicService({ ...user.parts, store })
    service.feed(topic, { prefix: source, partitions, ttl })
    service.sink(topic, { prefix: copy, ttl })
    return service
  }

  /** Wraps `watch` to record the gaps in watches of the source. */
  #watchOf(store: Store): Store['watch'] {
    const gaps = this.#gaps
    const counts = this.counts
    return (request) => {
      const watch = store.watch(request)
      if (request.key !== source) return watch
      return {
        close: () => watch.close(),
        async *[Symbol.asyncIterator]() {
          for await (const batch of watch) {
            if (batch.kind === 'resync') counts.resyncs = gaps.push(batch)
            yield batch
          }
        },
      }
    }
  }

  /** Writes a last key, waits until the sink has everything up to it, and reads the topic. */
  async #untilCopied(user: User, service: TopicService): Promise<void> {
    const key = `${source}last`
    const value = ++this.#lastValue
    const changes = service.open<number | undefined>(topic, { create: false })
    await user.insisted(() => user.store.txn({ then: [putJson(key, value)] }))
    const isCopied = async (): Promise<boolean> => {
      const [kv] = (await user.store.range({ key: copy + key })).kvs
      return kv !== undefined && recordIn(kv) === value
    }
    while (!(await user.insisted(isCopied))) await user.pause(50)
    this.#published = await user.insisted(async () => {
      const published: Change[] = []
      for await (const { key = '', headers, data } of changes.read({ until: 'end' }))
        published.push({ key, revision: Number(headers['revision']), value: data })
      return published
    })
    while ((await user.insisted(() => changes.lag(`sink.${copy}`))).total > 0) await user.pause(50)
  }

  #wrongInTopic(key: string): string | undefined {
    const published = this.#published.filter((change) => change.key === key)
    const storeChanges = this.#changesOf(key)
    for (const [i, { revision, value }] of published.entries()) {
      if (revision <= (published[i - 1]?.revision ?? 0)) return `${key} at ${revision} came twice or late`
      if (storeChanges.findLast((change) => change.revision <= revision)?.value !== value)
        return `${key} was not ${value} at revision ${revision}`
    }
    if (published.at(-1)?.value !== storeChanges.at(-1)?.value)
      return `the last change of ${key} is not in the topic`
    const gaps = [{ fromRevision: 0, revision: this.#firstContent() }, ...this.#gaps]
    const missing = storeChanges.find(
      ({ revision }) =>
        !published.some((change) => change.revision === revision) &&
        !gaps.some((gap) => gap.fromRevision <= revision && revision <= gap.revision),
    )
    return missing && `${key} at ${missing.revision} is not in the topic`
  }

  #wrongInCopy(key: string): string | undefined {
    const values = this.#published.filter((change) => change.key === key).map(({ value }) => value)
    const written = this.#changesOf(copy + key).map(({ value }) => value)
    let at = -1
    for (const value of written) {
      at = values.indexOf(value, at + 1)
      if (at < 0) return `the copy of ${key} became ${value} twice or late`
    }
    return written.at(-1) === values.at(-1) ? undefined : `the copy of ${key} is not ${values.at(-1)}`
  }

  #changesOf(key: string): Change[] {
    return this.stage.log.events.between({ key }, 0, Infinity).map(({ revision, events: [event] }) => {
      return { key, revision, value: event?.type === 'put' ? recordIn<number>(event.kv) : undefined }
    })
  }

  /** The revision at which the feed first read the whole range. Earlier changes need not be in the topic. */
  #firstContent(): number {
    const writes = everPut(this.stage.log.events, prefixRange(`${topicPrefix(topic)}feeds/`))
    const positions = writes.filter(({ key }) => key.endsWith('/position'))
    const revisions = positions.map((kv) => recordIn<{ revision?: number }>(kv).revision)
    return revisions.find((revision) => revision !== undefined) ?? 0
  }
}
