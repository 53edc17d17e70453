// A topic lives in one log. These checks reject a process whose option `log` points to a different one.
import type { World } from '../../core/contracts/world.ts'
import { copyOf } from './log-mark.ts'
import { hasKeys } from '../../core/block/range-pages.ts'
import { reportFailure } from '../../core/contracts/background-failure.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import { endingWith } from '../../core/base/ending-with.ts'
import { putJson, recordIn } from '../../core/block/key-operations.ts'
import { randomId } from '../../core/block/names.ts'
import { asAlthingError, ifError, refusal } from '../../core/contracts/errors.ts'
import type { Log, TopicSettings } from '../../core/contracts/log.ts'
import type { CallOptions, Store } from '../../core/contracts/store.ts'
import { allPartitions } from './positions.ts'
import { eventsPrefix, topicPrefix } from './topic-keys.ts'
import { readSeals } from '../../core/contracts/seals.ts'

/** Records a topic's separate log. A matching `server` or address is enough, as either can change alone. */
interface LogRecord {
  readonly engine: string
  /** The store's incarnation. A clone chooses its log again. */
  readonly copy: string
  readonly server?: string | undefined
  readonly places?: readonly string[]
  /** The store's servers. A store with other names may be a physical clone, which has its own log. */
  readonly storeNames?: readonly string[] | undefined
}

interface Parts {
  readonly store: Store
  /** The log that this process uses: the store's own, or a separate one, which has an `engine`. */
  readonly log: Log
  readonly world?: World
}
type User = Required<Parts>
type Find = () => Promise<TopicSettings | undefined>

const maxPlaces = 16
export const recordKey = (topic: string): string => `${topicPrefix(topic)}log`

/** Rejects with `conflict` if the store records another log for the topic. Returns false if it records none. */
export async function checkRecordedLog(parts: User, topic: string, call: CallOptions): Promise<boolean> {
  const { store, log } = parts
  const key = recordKey(topic)
  const [kv] = (await store.range({ key }, call).catch(ifError('permission-denied')))?.kvs ?? []
  const record = kv && recordIn<LogRecord>(kv)
  if (record === undefined || record.copy !== (await copyOf(store))) return false
  const { places = [], storeNames = [] } = record
  if (record.engine === log.engine) {
    const current = await recordOf(parts, places)
    // Without the server's id, or on a possible clone of the store, a mismatch cannot be proven.
    if (current.server === undefined) return true
    const isSame = (record.server ?? current.server) === current.server || places.includes(log.place ?? '')
    if (isSame && JSON.stringify(current) !== JSON.stringify(record)) await save(store, topic, current, call)
    if (isSame || !current.storeNames?.some((name) => storeNames.includes(name))) return true
  }
  const thisProcess =
    log.engine === undefined ? 'has no option log' : `has another on ${log.engine} (${log.place})`
  const remedy = log.engine === undefined ? `del ${key} --force` : 'topics adopt'
  throw refusal(
    'conflict',
    `the topic '${topic}' is in a log on ${record.engine} (${places.at(-1) ?? 'address unknown'}), but this process ${thisProcess}. Give all processes the same log, and commands ALTHING_LOG_URL. If that log is gone, run \`althing ${remedy}\``,
    { topic, reason: 'wrong-log' },
  )
}

/** Records the log once the topic exists there, unless the option `log` names the store's own server. */
export async function recordLog(parts: User, topic: TopicSettings, call: CallOptions): Promise<void> {
  const { store, log } = parts
  if (log.engine === undefined || (await ownTopic(parts, topic.name, async () => topic, call)) === 'same')
    return
  await save(store, topic.name, await recordOf(parts, []), call)
}

async function recordOf({ store, log, world }: User, places: readonly string[]): Promise<LogRecord> {
  const { control, serverHosts } = store
  const notes = (log.shared ?? log).notes?.('identity')
  return {
    engine: log.engine as string,
    copy: await copyOf(store),
    // The topic may be usable even if the log's ID cannot be read.
    server: await notes?.identity?.(randomId(world)).catch(() => undefined),
    places: [...new Set([...places.slice(1 - maxPlaces), log.place ?? ''])],
    storeNames: (await control?.serverRuns?.())?.slice(-1) ?? control?.serverNames?.() ?? serverHosts,
  }
}

/** Best effort, because a role may be read-only, and a full store must still serve its consumers. */
async function save(store: Store, topic: string, record: LogRecord, call: CallOptions): Promise<void> {
  await store
    .txn({ then: [putJson(recordKey(topic), record)] }, call)
    .catch(ifError('permission-denied'))
    .catch(ifError('no-space'))
}

/** Refuses to start a topic in a separate log while the store's own log has it. `find` searches the separate log. */
export async function assertNothingUnmoved(
  parts: Parts,
  topic: string,
  find: Find,
  call: CallOptions,
): Promise<void> {
  if (await wasWritten(parts.log, await find(), call)) return
  if ((await ownTopic(parts, topic, find, call)) !== 'other') return
  throw refusal(
    'conflict',
    `the option log hides the topic '${topic}' in the store's own log. Run \`althing migrate\` before you deploy the option, or remove the old topic`,
    { topic, reason: 'wrong-log' },
  )
}

export async function wasWritten(
  log: Log,
  topic: TopicSettings | undefined,
  call: CallOptions,
): Promise<boolean> {
  if (topic === undefined) return false
  for (const partition of allPartitions(topic))
    if ((await log.state({ topic: topic.name, partition }, call)).highWatermark > 0) return true
  return false
}

export async function hasEvents(store: Store, topic: string): Promise<boolean> {
  return await hasKeys(store, prefixRange(`${eventsPrefix(topic)}heads/`))
}

/** Whether the store's own log has the `same` topic as the separate log, an `other` one, or `none` in use. */
async function ownTopic(
  { store, log, world }: Parts,
  topic: string,
  find: Find,
  call: CallOptions,
): Promise<'none' | 'same' | 'other'> {
  const compare = async (ownLog: Log): Promise<'none' | 'same' | 'other'> => {
    const old = (await ownLog.topics(call)).find(({ name }) => name === topic)
    if (old === undefined || (await readSeals(store, call)).log !== undefined) return 'none'
    if (log.shared !== undefined || (await find())?.partitions !== old.partitions) return 'other'
    for (const partition of allPartitions(old)) {
      const endIn = async (each: Log) => (await each.state({ topic, partition }, call)).highWatermark
      const before = await endIn(log)
      const end = await endIn(ownLog)
      const after = await endIn(log)
      if (end < before || end > after) return 'other'
    }
    return 'same'
  }
  try {
    const ownLog = await store.openLog?.()
    return ownLog === undefined ? 'none' : await endingWith(compare(ownLog), () => ownLog.close())
  } catch (error) {
    const { code, retryable } = asAlthingError(error)
    if (code === 'aborted' || code === 'timeout' || retryable) throw error
    // Not fatal: a process that can never open the store's own log has not been using its topics.
    if (world)
      reportFailure(world, "could not check whether the option log hides the store's own topics", error)
    return 'none'
  }
}
