// An instance of each public type, and arguments that its calls accept.
import { IncomingMessage, ServerResponse } from 'node:http'
import { Socket } from 'node:net'
import ts from 'typescript-5'
import type { Althing } from '../../src/index.ts'
import type { SqlDatabase } from '../../src/blocks/workflows/sql/sql-database.ts'
import { type Call, checker } from './public-surface.ts'

const nothing = () => undefined
const request = new IncomingMessage(new Socket())
const address = '127.0.0.1:1'
const events = ({ topics }: Althing) => topics.events('e', { types: { a: {} } })

/** No call gets as far as its own statement. */
const database: SqlDatabase<unknown> = {
  dialect: 'sqlite',
  query: async () => ({ rows: [], changed: 0 }),
  borrow: (work) => work({}),
  transaction: async (work) => await work({}),
}

const handles: Record<string, (althing: Althing) => unknown> = {
  Althing: (althing) => althing,
  TypedStore: ({ store }) => store,
  Transaction: ({ store }) => store.transaction(),
  Workflow: ({ workflows }) => workflows.open('a'),
  Outbox: ({ transactions }) => transactions.outbox('a', database),
  Inbox: ({ transactions }) => transactions.inbox(database),
  Actors: ({ actors }) => actors.open('a', { state: {}, methods: { a: nothing } }),
  Subscription: ({ bus }) => bus.subscribe('a', nothing),
  Exchange: ({ bus }) => bus.exchange('a'),
  LiveStream: ({ bus }) => bus.live('a'),
  Cache: ({ caches }) => caches.open('a', { load: nothing }),
  CacheOverview: ({ caches }) => caches.overview,
  ComputeWorker: ({ compute }) => compute.work({ tasks: { nothing } }),
  TasksOf: ({ compute }) => compute.of(),
  SubmittedTask: ({ compute }) => compute.submit('a', 1),
  async DataSet({ compute }) {
    await compute.work({ tasks: { a: { map: nothing, combine: nothing } } })
    return await compute.mapReduce('a', { input: ['a'] })
  },
  Leadership: ({ elections }) => elections.campaign('a'),
  ServiceBalancer: ({ discovery }) => discovery.balancer('a'),
  async Picked({ discovery }) {
    await discovery.register({ service: 'a', address })
    return (await discovery.balancer('a')).pick()
  },
  FileWriter: ({ files }) => files.openWriter('/a'),
  SnowflakeGenerator: ({ ids }) => ids.snowflake('a'),
  SegmentIds: ({ ids }) => ids.segment('a'),
  Lock: ({ locks }) => locks.acquire('a'),
  MultiLock: ({ locks }) => locks.acquireAll(['a']),
  Permit: ({ semaphores }) => semaphores.acquire('a', { limit: 1 }),
  DoubleBarrier: ({ barriers }) => barriers.enter('a', { parties: 1 }),
  AtomicValue: ({ atomics }) => atomics.value('a'),
  Queue: ({ queues }) => queues.open('a'),
  QueueOverview: ({ queues }) => queues.overview,
  AddedJob: ({ queues }) => queues.open('a').add(1),
  JobWorker: ({ queues }) => queues.open('a').process(nothing),
  async ReceivedJob({ queues }) {
    await queues.open('a').add(1)
    return await queues.open('a').receive()
  },
  Policy: ({ resilience }) => resilience.policy('a', {}),
  Budget: ({ resilience }) => resilience.budget('a', { tokens: 10 }),
  CallLimit: ({ resilience }) => resilience.limit('a', { calls: 1, every: '1s' }),
  ServiceClient: ({ calls }) => calls.to('a'),
  Sessions: ({ sessions }) => sessions.open('a', { state: () => 0, receive: nothing }),
  SessionOverview: ({ sessions }) => sessions.overview,
  Topic: ({ topics }) => topics.open('a'),
  Consumer: ({ topics }) => topics.open('a').consume('a'),
  EventStore: events,
  Projection: (althing) => events(althing).projection('a', { apply: nothing }),
  ReadModel: (althing) => events(althing).readModel('a'),
}

/** Where the types alone give no valid arguments. */
const leadingArguments: Record<string, readonly unknown[]> = {
  'Exchange.bind': ['a', 'a'],
  'Exchange.unbind': ['a', 'a'],
  'TypedStore.grantLease': ['1m'],
  'TransactionService.choreography': ['a', ['a'], {}],
  'TransactionService.coordinator': ['a', { a: { prepare: nothing, commit: nothing, abort: nothing } }],
  'ComputeService.gang': ['a', [1]],
  'LiveStream.sse': [request, new ServerResponse(request)],
  'LiveStream.response': [new Request('http://localhost/')],
  'ConfigService.change': ['a', { set: { a: 1 } }],
  'ConfigService.set': ['a', { a: 1 }],
  'ConfigService.unset': ['a', ['a']],
  'Cache.warm': [['a']],
  'Topic.trim': ['end'],
  'FileService.rename': ['/a', '/b'],
}

const neededOptions: Record<string, object> = {
  'Althing.workRoute': { secret: 'sixteen characters' },
  'ActorService.open': { state: {}, methods: { nothing } },
  'ComputeService.mapReduce': { input: ['a'] },
  'CronService.schedule': { name: 'a', every: '1h', run: nothing },
  'Queue.reschedule': { delay: 1 },
}

function instanceOf(althing: Althing, owner: string): unknown {
  const services = Object.getOwnPropertyNames(Object.getPrototypeOf(althing)).map((name) =>
    Reflect.get(althing, name),
  )
  const instance: unknown =
    handles[owner]?.(althing) ?? services.find((each) => each.constructor.name === owner)
  if (instance === undefined) throw new Error(`add ${owner} to the handles in sample-calls.ts`)
  return instance
}

function sampleOf(type: ts.Type, owner: string): unknown {
  if (type.getCallSignatures().length > 0) return nothing
  if (checker.isArrayType(type)) return []
  if (type.flags & ts.TypeFlags.TypeParameter || checker.isTypeAssignableTo(checker.getStringType(), type))
    return ['DataSet', 'FileService', 'Tree'].includes(owner) ? '/a' : 'a'
  return checker.isTypeAssignableTo(checker.getNumberType(), type) ? 1 : {}
}

/** Makes the call with these options. Resolves with its error, if it has one. */
export async function errorOf(
  althing: Althing,
  { id, owner, name, parameters, optionsAt }: Call,
  options: object,
): Promise<unknown> {
  const author = parameters[optionsAt]?.getProperty('author') && { author: 'ada' }
  const given = parameters.map((type, at) =>
    at === optionsAt
      ? { ...author, ...neededOptions[id], ...options }
      : (leadingArguments[id]?.[at] ?? sampleOf(type, owner)),
  )
  try {
    const made = instanceOf(althing, owner)
    const instance = (made instanceof Promise ? await made : made) as object
    const result = await Reflect.apply(Reflect.get(instance, name), instance, given)
    await Object(result)[Symbol.asyncIterator]?.().next()
    return undefined
  } catch (error) {
    return error
  }
}
