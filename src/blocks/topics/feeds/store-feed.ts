import { anySignal, LinkedSignal } from '../../../core/base/any-signal.ts'
import { byteStringFromText, prefixRange } from '../../../core/base/bytes.ts'
import type { Duration } from '../../../core/base/duration.ts'
import { durationArgument } from '../../../core/contracts/duration-argument.ts'
import { assertKnownOptions } from '../../../core/contracts/known-options.ts'
import { wholeNumber } from '../../../core/contracts/whole-number.ts'
import { keySegment, leaseTtlMs } from '../../../core/block/names.ts'
import { holdRole } from '../../../core/block/role.ts'
import { bytesCodec } from '../../../core/store/codecs.ts'
import { Runner } from '../runner.ts'
import type { TopicAccess } from '../topic-access.ts'
import { topicPrefix } from '../topic-keys.ts'
import { checkTopicOptions } from '../topic-options.ts'
import type { TopicOptions } from '../topic-types.ts'
import { FeedTerm } from './feed-term.ts'
import { checkUserPrefix } from './user-prefix.ts'

/** Options for `topics.feed`. `partitions`, `retention` and `compact` work as in `topics.open`. */
export interface FeedOptions extends Pick<TopicOptions<never>, 'partitions' | 'retention' | 'compact'> {
  /** The prefix of the keys to publish. Keys under `/althing/` are never published. */
  readonly prefix: string
  /**
   * Starts a new feed at this revision, without publishing the existing keys first. If the revision has been
   * compacted, the existing keys are published after all.
   */
  readonly fromRevision?: number
  /** How long it can take for another process to take over if this one crashes. Default: 10 s. */
  readonly ttl?: Duration
  /** A pause after each batch, which trades latency for fewer writes. Default: none. */
  readonly linger?: Duration
  /** Stops the feed in this process. */
  readonly signal?: AbortSignal
}

/** Starts a change feed, which publishes a key range to a topic. Only one process at a time publishes it. */
export function startFeed(access: TopicAccess, name: string, options: FeedOptions): Runner {
  assertKnownOptions(options, [
    'prefix',
    'fromRevision',
    'partitions',
    'retention',
    'compact',
    'ttl',
    'linger',
    'signal',
  ])
  const { prefix, fromRevision, ttl = '10s', linger = 0, signal, ...wanted } = options
  checkUserPrefix(prefix)
  checkTopicOptions(wanted)
  if (fromRevision !== undefined) wholeNumber('fromRevision', fromRevision, 1)
  const { store, world, catalog } = access
  // This handle never creates the topic. `compact` is set only so that it accepts messages without data.
  const format = { codec: bytesCodec, compact: true }
  const topic = access.topic<Uint8Array | undefined>(name, format, { create: false })
  const keys = `${topicPrefix(name)}feeds/${keySegment('prefix', prefix)}/`
  const what = `the change feed from the keys under ${prefix} to topic '${name}'`
  const role = { store, world, ttlMs: leaseTtlMs('ttl', ttl), key: `${keys}runner`, what }
  const feed = {
    access,
    topic,
    fromRevision,
    lingerMs: durationArgument('linger', linger),
    range: prefixRange(byteStringFromText(prefix)),
    key: `${keys}position`,
    late: prefixRange(`${keys}late/`),
  }
  return new Runner(access, what, signal, async (stopped, progressed) => {
    await catalog.find(name, wanted, { signal: stopped })
    // `holdRole` would swallow a term's failure, so the failure is passed on as this signal's reason.
    const termEnded = new LinkedSignal([stopped])
    await holdRole({ ...role, keeper: access.keeper() }, termEnded.signal, async (hold) => {
      const term = new FeedTerm({
        ...feed,
        hold,
        progressed,
        signal: anySignal([termEnded.signal, hold.lost]),
      })
      await term.run().then(
        () => termEnded.abort(hold.lost.reason),
        (error: unknown) => termEnded.abort(error),
      )
    })
    termEnded.release()
    termEnded.signal.throwIfAborted()
  })
}
