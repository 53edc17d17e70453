import type { Agora } from '../agents/agora.ts'
import type { Post } from '../agents/records.ts'
import type { Background } from '../background.ts'
import type { Batching } from '../batching.ts'
import { type EventLog, isPost } from '../relays/event-log.ts'
import type { Delivery } from '../relays/fan-out.ts'
import type { Relays } from '../relays/relays.ts'
import { replayMs, Subscription } from '../relays/subscription.ts'
import type { WorkerCounters } from '../worker-counters.ts'
import { Audience, type ReadFeeds } from './audience.ts'
import { CatchUp } from './catch-up.ts'
import { FollowChanges } from './follow-changes.ts'
import { Readers, type ReadersOptions } from './readers.ts'

export interface TimelinesOptions extends Omit<ReadersOptions, 'subscribe'> {
  readonly agora: Agora
  readonly batching: Batching
  readonly log: EventLog
  readonly relays: Relays
  readonly counters: WorkerCounters
  readonly background: Background
}

/** Keeps this worker's agents and pages up to date. It subscribes only to the authors and tags that they follow. */
export class Timelines {
  readonly audience: Audience
  readonly readers: Readers
  readonly catchUp: CatchUp
  readonly #followChanges: FollowChanges
  readonly #options: TimelinesOptions

  constructor(options: TimelinesOptions) {
    const { agora, log, findings, background, batching } = options
    this.#options = options
    const subscriptions = Array.from({ length: log.partitions }, (_, partition) =>
      this.#subscriptionTo(partition),
    )
    const visible = (posts: readonly Post[]) =>
      posts.length === 0 ? posts : posts.filter(({ id }) => !findings.isHidden(id))
    const readFeeds: ReadFeeds = async (authors) =>
      (await agora.feeds.of(authors, { maxStale: replayMs, linger: batching.feedsMs })).map(visible)
    this.audience = new Audience(readFeeds, (author, isWanted) =>
      subscriptions[log.partitionOf(author)]?.set(author, isWanted),
    )
    this.readers = new Readers({
      ...options,
      subscribe: (subject, isWanted) => {
        for (const each of subscriptions) each.set(subject, isWanted)
      },
    })
    this.#followChanges = new FollowChanges(agora, this.audience, options.warn)
    this.catchUp = new CatchUp({
      audience: this.audience,
      postsSince: (authors, sinceMs) => options.relays.postsSince(authors, sinceMs).then(visible),
      warn: options.warn,
    })
    findings.onHide((id) => this.audience.withdraw(id))
    for (const subscription of subscriptions)
      background.repeat(
        (signal) => subscription.receive().catch((error: unknown) => signal.aborted || options.warn(error)),
        batching.pollMs,
      )
  }

  close(): void {
    this.readers.close()
    this.#followChanges.close()
  }

  #subscriptionTo(partition: number): Subscription {
    const { log, relays } = this.#options
    const authors = () => [...this.audience.authors()].filter((each) => log.partitionOf(each) === partition)
    return new Subscription({
      poll: (poll) => relays.poll(partition, poll),
      authors,
      pageSubjects: () => this.readers.subjects(),
      deliver: (delivery) => {
        for (const author of delivery.hasGap === true ? authors() : []) {
          this.audience.invalidate(author)
          this.#followChanges.check(author)
        }
        this.#take(delivery)
      },
    })
  }

  #take({ events, sample = [] }: Delivery): void {
    const { findings, counters } = this.#options
    counters.eventsReceived += events.length
    for (const event of events) {
      if (!isPost(event)) this.#followChanges.check(event.author, event.version)
      else if (!findings.isHidden(event.id)) counters.pushed += this.audience.publish(event)
    }
    for (const post of sample) this.readers.publish(post)
  }
}
