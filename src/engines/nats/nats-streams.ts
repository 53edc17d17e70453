import {
  AlthingError,
  ifError,
  invalidArgument,
  isAlthingError,
  refusal,
} from '../../core/contracts/errors.ts'
import { natsError } from './nats-errors.ts'
import type { JetStreamManager, StreamInfo } from './nats-library.ts'

/** The two streams of a store, and its subjects. */
export interface StoreStreams {
  readonly store: string
  readonly log: string
  readonly logSubject: string
  readonly snapshots: string
  readonly manifestSubject: string
  readonly chunkSubject: (id: string) => string
  /** The subject of broadcasts, which no stream keeps. */
  readonly broadcastSubject: string
}

/** Returns the names for a store. Throws `invalid-argument`. */
export function streamsOf(store: string): StoreStreams {
  if (!/^[A-Za-z0-9_-]{1,64}$/.test(store))
    throw invalidArgument('store', store, 'a name of 1 to 64 letters, digits, - and _')
  return {
    store,
    log: `ALTHING_${store}`,
    logSubject: `althing.${store}.log`,
    snapshots: `ALTHING_${store}_SNAPSHOTS`,
    manifestSubject: `althing.${store}.snapshots.manifest`,
    chunkSubject: (id) => `althing.${store}.snapshots.chunks.${id}`,
    broadcastSubject: `althing.${store}.broadcasts`,
  }
}

/**
 * Creates the missing streams, and resolves with the log's. Rejects with `not-found` if one is missing and `create`
 * is false, or with `incompatible-peer` if a stream's settings could lose data.
 */
export async function prepareStreams(
  manager: JetStreamManager,
  streams: StoreStreams,
  { replicas, create }: { readonly replicas: number; readonly create: boolean },
): Promise<StreamInfo> {
  const common = { retention: 'limits', storage: 'file', discard: 'new', num_replicas: replicas, max_age: 0 }
  const log = await prepare(manager, create, { ...common, name: streams.log, subjects: [streams.logSubject] })
  const subjects = [streams.manifestSubject, streams.chunkSubject('*')]
  await prepare(manager, create, { ...common, name: streams.snapshots, subjects })
  return log
}

/** JetStream's error number for an account in which every stream must have a size limit. */
const boundRequired = 10_113

interface WantedStream extends Readonly<Record<string, unknown>> {
  readonly name: string
  readonly subjects: readonly string[]
}

async function prepare(
  manager: JetStreamManager,
  create: boolean,
  wanted: WantedStream,
): Promise<StreamInfo> {
  const found = (await infoOf(manager, wanted.name)) ?? (await createStream(manager, create, wanted))
  const { config } = found
  const mustMatch = ['retention', 'discard', 'max_age'] as const
  const wrong: string[] = mustMatch.filter((name) => (config[name] ?? 0) !== wanted[name])
  if (String(config['subjects']) !== String(wanted.subjects)) wrong.push('subjects')
  if (Number(config['max_msgs_per_subject'] ?? -1) > 0) wrong.push('max_msgs_per_subject')
  if (config['sealed'] === true) wrong.push('sealed')
  if (config['deny_purge'] === true) wrong.push('deny_purge')
  if (wrong.length === 0) return found
  throw refusal(
    'incompatible-peer',
    `the stream ${wanted.name} cannot host a store: ${wrong.map((name) => `${name} is ${JSON.stringify(config[name])}`).join(', ')}`,
    { stream: wanted.name, wrong },
  )
}

function infoOf(manager: JetStreamManager, name: string): Promise<StreamInfo | undefined> {
  return manager.streams.info(name).catch((error: unknown) => ifError('not-found')(natsError(error)))
}

async function createStream(
  manager: JetStreamManager,
  create: boolean,
  wanted: WantedStream,
): Promise<StreamInfo> {
  if (!create) {
    throw refusal('not-found', `there is no stream ${wanted.name}, and \`create\` is false`, {
      stream: wanted.name,
    })
  }
  try {
    return await manager.streams.add(wanted)
  } catch (error) {
    const failure = natsError(error)
    if (failure.details?.['code'] === boundRequired) {
      throw new AlthingError(
        'incompatible-peer',
        `this NATS account requires a size limit (max_bytes) on every stream: create the stream ${wanted.name} yourself, with the subjects ${wanted.subjects.join(', ')}, discard 'new' and the max_bytes you want`,
        { outcome: 'none', cause: error, details: { stream: wanted.name, subjects: wanted.subjects } },
      )
    }
    // A conflict means that another process has just created the stream, with other settings.
    if (!isAlthingError(failure, 'conflict')) throw failure
    return (await infoOf(manager, wanted.name)) ?? Promise.reject(failure)
  }
}
