// The operator's view of actors. Each operation becomes a CLI command and an HTTP route.
import { z } from 'zod'
import { formatColumns, formatList, formatTable } from '../../core/base/format-table.ts'
import { formatTime } from '../../core/base/format-time.ts'
import { type Describes, operationsOn } from '../../core/block/operation.ts'
import { namedObject, optional, text, whole, wholeFrom } from '../../core/block/operation-fields.ts'
import { endingStates } from '../../core/block/owned-work.ts'
import { findActors, listActors, readLayout } from './actor-listing.ts'
import { readKind, readOverview, shareOf } from './actor-overview.ts'
import type { ActorHomeOverview, ActorHostOverview, ActorKindOverview } from './actor-types.ts'
import { listDeadLetters, resolveDeadLetter, resolveDeadLetters } from './dead-letters.ts'
import type { ActorDeadLetter } from './effect-types.ts'
import { readActor, readEntries, readWork, requestDestroy, maxTellsRead } from './stored-actor.ts'
import { mainHome } from './homes/home-map.ts'
import { counted } from '../../core/base/counted.ts'

export const about = 'inspect and destroy actors, replay their dead letters, and spread them over stores'

const host = namedObject('ActorHost', {
  id: z
    .string()
    .describe('the id of the process that hosts the actors; it changes whenever the host rejoins'),
  program: z.string(),
  address: z.string(),
  partitions: whole,
  awake: whole.describe('actors loaded in memory, as of up to 30 seconds ago'),
}) satisfies Describes<ActorHostOverview>

const home = namedObject('ActorHome', {
  name: z.string(),
  partitions: whole,
  incoming: whole.describe('partitions that are being copied to this home'),
  tells: whole,
  effects: whole,
  deadLetters: whole,
  error: optional.string('why the home could not be read; its backlog then counts as 0'),
}) satisfies Describes<ActorHomeOverview>

const kind = namedObject('ActorKind', {
  name: z.string(),
  prefix: z.string().describe('the key prefix of the stored state'),
  partitions: whole,
  unowned: whole.describe(
    'partitions without a host; calls to their actors wait until a process takes them over',
  ),
  awake: whole,
  tells: whole.describe('one-way messages that are not yet delivered'),
  effects: whole.describe(
    'jobs, workflow starts and messages that actors have committed but not yet delivered',
  ),
  deadLetters: whole.describe(
    'one-way messages, timers, and outgoing jobs, workflow starts and topic messages whose attempts have all failed',
  ),
  hosts: z.array(host).describe('the hosts, oldest first'),
  homes: z.array(home).optional().describe('the stores that hold the partitions, if the type is spread'),
}) satisfies Describes<ActorKindOverview>

export const storedActor = namedObject('StoredActor', {
  partition: whole,
  host: host.pick({ id: true, program: true, address: true }).extend({ token: whole }).nullable(),
  tells: whole.describe(
    `undelivered messages for this actor, among the next ${maxTellsRead} in its partition`,
  ),
  parts: z.array(
    z.object({
      name: z.string(),
      key: z.string(),
      json: z.string().nullable().describe('the stored state; null means that a field has its initial value'),
    }),
  ),
  collections: z
    .array(z.object({ name: z.string(), type: z.enum(['list', 'map']), size: whole }))
    .describe('the first 100 lists and maps that the actor has stored'),
  timers: z.array(
    z.object({
      name: z.string(),
      method: z.string(),
      atMs: whole,
      everyMs: whole.optional(),
      attempts: whole.optional(),
    }),
  ),
})

const deadLetter = namedObject('ActorDeadLetter', {
  id: z.string(),
  actor: z.string(),
  type: z.enum(['tell', 'timer', 'send', 'job', 'workflow', 'publish']),
  target: z
    .string()
    .describe('what the failed delivery was addressed to: a method, actor type, queue, workflow or topic'),
  input: z.string().describe("the first characters of the failed message's payload, as JSON"),
  error: z.string(),
  cause: z.record(z.string(), z.unknown()).optional(),
  attempts: whole,
  atMs: whole,
}) satisfies Describes<ActorDeadLetter>

const name = text(256).describe('the name of the actor type')
const id = text(256).describe('the id of the actor')
const page = {
  prefix: z.string().max(256).optional().describe('only actors whose id starts with this text'),
  after: optional.text(400, 'the last id of the previous page'),
  limit: wholeFrom(1, 1_000).default(100).describe('the maximum number of results'),
}
const { read, change } = operationsOn((context) => context)

const onDeadLetter = (action: 'replay' | 'drop', summary: string, done: string) =>
  change({
    summary,
    input: { name, id: text(400).describe('the id of the dead letter') },
    answer: z.object({ id: z.string() }),
    run: (context, { name, id }, { signal, timeoutMs }) =>
      resolveDeadLetter(context, name, id, action, { signal, timeoutMs }).then(() => ({ id })),
    show: ({ id }) => `${done} ${id}\n`,
  })

const onDeadLetters = (action: 'replay' | 'drop', summary: string, done: string) =>
  change({
    summary,
    input: {
      name,
      prefix: page.prefix,
      contains: optional.text(256, 'only letters with this text in their id, target, input or error'),
      limit: wholeFrom(1, 100_000).default(10_000).describe('maximum number of dead letters to change'),
      dryRun: optional.boolean('show how many dead letters match, without changing them'),
    },
    answer: z.object({
      ids: z.array(z.string()),
      isAll: z.boolean().describe('false if more letters match'),
      targets: z
        .array(deadLetter.pick({ type: true, target: true }).extend({ count: whole }))
        .optional()
        .describe('for a dry run: what the matching letters are addressed to'),
    }),
    run: (context, selection, call) => resolveDeadLetters(context, selection, action, call),
    show: ({ ids, isAll, targets = [] }, { dryRun }) =>
      `${dryRun === true ? `would ${action}` : done} ${counted(ids.length, 'dead letter')}${isAll ? '' : '; there are more (see --limit)'}\n` +
      targets.map(({ type, target, count }) => `  ${type} ${target}: ${count}\n`).join(''),
  })

const unreadHomes = ({ name: type, homes = [] }: Pick<ActorKindOverview, 'name' | 'homes'>): string[] =>
  homes
    .filter(({ error }) => error !== undefined)
    .map(({ name, error }) => `The counts of '${type}' leave out the home '${name}': ${error}\n`)

export const operations = {
  list: read({
    summary: 'list the actor types with their hosts, loaded actors and undelivered messages',
    answer: z.array(kind),
    run: (context, _, call) => readOverview(context, call),
    show: (kinds) =>
      formatList(kinds, 'there are no actors\n', {
        NAME: 'name',
        HOSTS: ({ hosts }) => hosts.length,
        PARTITIONS: 'partitions',
        'WITHOUT HOST': 'unowned',
        AWAKE: 'awake',
        TELLS: 'tells',
        EFFECTS: 'effects',
        'DEAD LETTERS': 'deadLetters',
      }) + kinds.flatMap(unreadHomes).join(''),
  }),
  hosts: read({
    summary: 'list the hosts of an actor type with their partitions and loaded actors',
    input: { name },
    answer: z.array(host),
    run: async (context, { name }, call) =>
      (await readKind(context, await readLayout(context.store, name, call), call)).hosts,
    show: (hosts) =>
      formatList(hosts, 'no process hosts these actors, so calls wait; call host() in at least one\n', {
        HOST: 'id',
        PROGRAM: 'program',
        ADDRESS: 'address',
        PARTITIONS: 'partitions',
        AWAKE: 'awake',
      }),
  }),
  homes: read({
    summary: "list the stores that hold an actor type's partitions, with the move in progress",
    input: { name },
    answer: z.array(home.pick({ name: true, partitions: true, incoming: true })),
    run: async ({ store }, { name }, call) => {
      const layout = await readLayout(store, name, call)
      const onlyMain = [{ name: mainHome, partitions: layout.partitions, incoming: 0 }]
      return layout.homes?.names.map((each) => shareOf(layout, each)) ?? onlyMain
    },
    show: (homes) => formatColumns(homes, { HOME: 'name', PARTITIONS: 'partitions', INCOMING: 'incoming' }),
  }),
  show: read({
    summary: 'show where an actor lives and what it has stored, without waking it',
    input: { name, id },
    answer: storedActor,
    run: (context, { name, id }, call) => readActor(context, name, id, call),
    show: ({ partition, host, tells, parts, collections, timers }) =>
      `${formatTable([
        ['partition', String(partition)],
        ['host', host === null ? 'none, so calls wait' : `${host.program} at ${host.address}`],
        ['token', String(host?.token ?? '-')],
        ['tells waiting', String(tells)],
        ...collections.map(({ type, name, size }) => [`${type} ${name}`, `size ${size}`]),
        ...timers.map(({ name, method, atMs }) => [
          `timer ${name}`,
          `calls ${method} at ${formatTime(atMs)}`,
        ]),
      ])}\n${formatTable([['PART', 'VALUE'], ...parts.map(({ name, json }) => [name, json ?? '(not stored)'])])}`,
  }),
  ids: read({
    summary: 'list the ids of actors that have stored data, without waking them',
    input: { name, ...page },
    answer: z.array(z.string()),
    run: (context, { name, ...page }, { signal, timeoutMs }) =>
      readLayout(context.store, name, { signal, timeoutMs }).then(() =>
        listActors(context, name, { ...page, signal, timeoutMs }),
      ),
    show: (ids) => (ids.length === 0 ? 'no actors match\n' : `${ids.join('\n')}\n`),
  }),
  find: read({
    summary: 'find the actors of all types whose id starts with a text',
    input: {
      prefix: text(256).describe('an id, or its start'),
      limit: wholeFrom(1, 1_000).default(20).describe('the maximum number of results'),
    },
    answer: z.array(z.object({ name: z.string(), id: z.string() })),
    run: (context, { prefix, limit }, call) => findActors(context, { prefix, limit }, call),
    show: (found) => formatList(found, 'no actors match\n', { TYPE: 'name', ID: 'id' }),
  }),
  entries: read({
    summary: "read a page of an actor's list or map, without waking it",
    input: {
      name,
      id,
      collection: text(256).describe('the name of the list or map'),
      type: optional.enum(['list', 'map'], 'needed only if a list and a map share that name'),
      after: optional.text(400, "the previous page's `next`"),
      limit: page.limit,
    },
    answer: z.object({
      entries: z.array(z.object({ key: z.string(), json: z.string() })),
      next: z.string().optional(),
    }),
    run: readEntries,
    show: ({ entries, next }) =>
      formatColumns(entries, { KEY: 'key', VALUE: 'json' }) +
      (next === undefined ? '' : `there are more: --after ${next}\n`),
  }),
  work: read({
    summary: 'list the workflows and jobs that an actor has started with onEnd, newest first',
    input: { name, id, limit: page.limit },
    answer: z.array(
      z.object({
        kind: z.enum(['workflow', 'job']),
        name: z.string(),
        id: z.string(),
        state: z
          .enum(['running', ...endingStates])
          .describe('running, or else the last ending that the actor has received'),
      }),
    ),
    run: readWork,
    show: (work) => formatColumns(work, { KIND: 'kind', NAME: 'name', ID: 'id', STATE: 'state' }),
  }),
  destroy: change({
    summary: "cancel an actor's running method, and delete its state, collections, timers and dead letters",
    input: { name, id },
    answer: z.object({
      isDone: z
        .boolean()
        .describe(
          'false if the actor has not been destroyed yet; the request is stored, and runs once a host is available',
        ),
    }),
    run: async (context, { name, id }, call) => ({ isDone: await requestDestroy(context, name, id, call) }),
    show: ({ isDone }, { id }) =>
      isDone ? `destroyed ${id}\n` : `${id} will be destroyed as soon as a host handles the request\n`,
  }),
  dead: read({
    summary:
      'list the dead letters: actor messages, timers, and outgoing jobs and workflow starts whose attempts have all failed',
    input: { name, ...page },
    answer: z.array(deadLetter),
    run: (context, { name, ...page }, { signal, timeoutMs }) =>
      readLayout(context.store, name, { signal, timeoutMs }).then(() =>
        listDeadLetters(context, name, { ...page, signal, timeoutMs }),
      ),
    show: (letters) =>
      formatList(letters, 'there are no dead letters\n', {
        ID: 'id',
        TYPE: 'type',
        TARGET: 'target',
        ATTEMPTS: 'attempts',
        'FAILED AT': ({ atMs }) => formatTime(atMs),
        ERROR: 'error',
      }),
  }),
  replay: onDeadLetter('replay', 'queue a dead letter again, with a fresh set of attempts', 'queued'),
  drop: onDeadLetter('drop', 'delete a dead letter', 'dropped'),
  replayAll: onDeadLetters('replay', 'queue all matching dead letters again', 'queued'),
  dropAll: onDeadLetters('drop', 'delete all matching dead letters', 'dropped'),
}
