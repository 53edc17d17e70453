import { z } from 'zod'
import { formatTable } from '../../core/base/format-table.ts'
import { type Describes, operationsOn } from '../../core/block/operation.ts'
import { text, whole } from '../../core/block/operation-fields.ts'
import { readKnownKind, readOverview } from './actor-overview.ts'
import type { ActorHostOverview, ActorKindOverview } from './actor-types.ts'
import { readActor, tellsReadMax } from './stored-actor.ts'

export const about = 'show which process hosts which actors, and what they have stored'

const host = z
  .object({
    id: z.string().describe('the host id, which changes with each new lease'),
    program: z.string(),
    address: z.string(),
    partitions: whole,
    awake: whole.describe('actors loaded in memory, as of a few seconds ago'),
  })
  .meta({ id: 'ActorHost' }) satisfies Describes<ActorHostOverview>

const kind = z
  .object({
    name: z.string(),
    prefix: z.string().describe('the key prefix of the stored state'),
    partitions: whole,
    unowned: whole.describe('partitions without a host; calls to their actors wait'),
    awake: whole,
    tells: whole.describe('one-way messages that are not yet delivered'),
    hosts: z.array(host).describe('the hosts, oldest first'),
  })
  .meta({ id: 'ActorKind' }) satisfies Describes<ActorKindOverview>

export const storedActor = z
  .object({
    partition: whole,
    host: host.pick({ id: true, program: true, address: true }).extend({ token: whole }).nullable(),
    tells: whole.describe(
      `undelivered messages for this actor, among the next ${tellsReadMax} in its partition`,
    ),
    parts: z.array(
      z.object({
        name: z.string(),
        key: z.string(),
        json: z
          .string()
          .nullable()
          .describe('the stored state; null means that a field has its initial value'),
      }),
    ),
  })
  .meta({ id: 'StoredActor' })

const name = text(256).describe('the name of the actor type')
const { read } = operationsOn(({ store }) => store)

export const operations = {
  list: read({
    summary: 'list the actor types with their hosts, loaded actors and undelivered messages',
    answer: z.array(kind),
    run: (store, _, call) => readOverview(store, call),
    show: (kinds) =>
      kinds.length === 0
        ? 'there are no actors\n'
        : formatTable([
            ['NAME', 'HOSTS', 'PARTITIONS', 'WITHOUT HOST', 'AWAKE', 'TELLS'],
            ...kinds.map((each) => [
              each.name,
              each.hosts.length,
              each.partitions,
              each.unowned,
              each.awake,
              each.tells,
            ]),
          ]),
  }),
  hosts: read({
    summary: 'list the hosts of an actor type with their partitions and loaded actors',
    input: { name },
    answer: z.array(host),
    run: async (store, { name }, call) => (await readKnownKind(store, name, call)).hosts,
    show: (hosts) =>
      hosts.length === 0
        ? 'no process hosts these actors, so calls wait; call host() in at least one\n'
        : formatTable([
            ['HOST', 'PROGRAM', 'ADDRESS', 'PARTITIONS', 'AWAKE'],
            ...hosts.map((each) => [each.id, each.program, each.address, each.partitions, each.awake]),
          ]),
  }),
  show: read({
    summary: 'show where an actor lives and what it has stored, without waking it',
    input: { name, id: text(256).describe('the id of the actor') },
    answer: storedActor,
    run: (store, { name, id }, call) => readActor(store, name, id, call),
    show: ({ partition, host, tells, parts }) =>
      `${formatTable([
        ['partition', String(partition)],
        ['host', host === null ? 'none, so calls wait' : `${host.program} at ${host.address}`],
        ['token', String(host?.token ?? '-')],
        ['tells waiting', String(tells)],
      ])}\n${formatTable([['PART', 'VALUE'], ...parts.map(({ name, json }) => [name, json ?? '(not stored)'])])}`,
  }),
}
