// The operations of service discovery: lookups, and registration for scripts and other clients that hold no lease.
import { z } from 'zod'
import { type KeySpan, prefixRange } from '../../core/base/bytes.ts'
import { textLines } from '../../core/base/text-lines.ts'
import { refusal, AlthingError } from '../../core/contracts/errors.ts'
import { type Describes, operationsOn, type Given } from '../../core/block/operation.ts'
import {
  consistencyField,
  durationField,
  flagField,
  namedObject,
  optional,
  timeoutField,
  whole,
} from '../../core/block/operation-fields.ts'
import type { CallOptions } from '../../core/contracts/store.ts'
import type { CheckSpec } from './check-types.ts'
import type { ServiceInstance } from './discovery-types.ts'
import { HostedRegistrations, notRegistered } from './hosted-registrations.ts'
import { serviceRange, servicesPrefix } from './instance-entry.ts'
import { groupServices, type Lookup, type LookupOptions, matches, readRegistry } from './service-view.ts'
import { readOrLastKnown } from '../../core/block/last-known.ts'

declare module '../../core/block/operation.ts' {
  interface OperationContext {
    /** Set on a node, where a lookup can fall back on the local replica. */
    readonly lookUpServices?: (range: KeySpan, options: LookupOptions) => Promise<Lookup>
  }
}

export const about = 'register an instance of a service from a script'
export const tag = 'coordination'

const checkSpec = z.object({
  kind: z.enum(['http', 'tcp', 'script']),
  target: z.string(),
  args: z.array(z.string()).optional(),
  expectStatus: z.tuple([whole, whole]).optional(),
  by: z.enum(['self', 'cluster']),
  removeAfterMs: z.number().optional(),
  intervalMs: z.number(),
  timeoutMs: z.number(),
  unhealthyAfter: whole,
  healthyAfter: whole,
  flapChangesMax: whole,
  flapWindowMs: z.number(),
}) satisfies Describes<CheckSpec>

export const instance = namedObject('ServiceInstance', {
  service: z.string(),
  id: z.string(),
  address: z.string(),
  zone: z.string(),
  version: z.string(),
  weight: z.number(),
  metadata: z.record(z.string(), z.string()),
  state: z.enum(['up', 'draining']),
  health: z.object({
    state: z.enum(['healthy', 'unhealthy', 'unknown']),
    flapping: z.boolean(),
    results: z.array(z.object({ ok: z.boolean(), atMs: z.number(), note: z.string().optional() })),
  }),
  check: checkSpec.optional(),
  registrar: z.enum(['process', 'api']),
  registeredAtMs: z.number(),
  registrationRevision: whole,
  revision: whole,
}) satisfies Describes<ServiceInstance>

export const service = namedObject('Service', { name: z.string(), instances: z.array(instance) })

export const knownService = service
  .extend({
    revision: whole,
    stale: z.boolean().describe('true if the node cannot reach a quorum and returns its last known state'),
    ageMs: z
      .number()
      .describe('milliseconds since the node last heard from the cluster; 0 if the response is current'),
  })
  .meta({ id: 'KnownService' })

/** A short timeout, since a caller is better served by stale addresses than by late ones. */
const lookupTimeoutMs = 2_000

export const filterFields = {
  health: optional.enum(
    ['healthy', 'any'],
    "which instances to return: 'healthy' (default for one service) or 'any' (default when listing all services)",
  ),
  zone: z.string().optional(),
  version: z.string().optional(),
}

const readFields = { ...filterFields, consistency: consistencyField, timeout: timeoutField }

const instanceFields = {
  name: z.string().min(1).describe('name of the service'),
  id: z.string().min(1).describe('id of the instance, unique within the service'),
}

const schedule = {
  interval: durationField.optional().describe("time between health checks (default '5s')"),
  timeout: durationField.optional().describe("timeout of each health check (default '2s')"),
  unhealthyAfter: optional.whole('consecutive failures that mark the instance unhealthy (default 3)'),
  healthyAfter: optional.whole('consecutive successes that mark the instance healthy (default 2)'),
  flap: z.strictObject({ changesMax: whole.optional(), window: durationField.optional() }).optional(),
  removeAfter: durationField
    .optional()
    .describe('remove the instance after it has been unhealthy for this long'),
}

const checkBody = z
  .union([
    z.strictObject({
      http: z.string(),
      expectStatus: z.union([whole, z.tuple([whole, whole])]).optional(),
      ...schedule,
    }),
    z.strictObject({ tcp: z.string(), ...schedule }),
    z.strictObject({ script: z.tuple([z.string()], z.string()), ...schedule }),
  ])
  .describe('health check that a cluster node runs against the instance')

/** The HTTP API calls `flap.maxChanges` `changesMax`. */
function checkFrom({ flap, ...check }: z.infer<typeof checkBody>) {
  return { ...check, flap: flap && { maxChanges: flap.changesMax, window: flap.window } }
}

const registration = {
  ...instanceFields,
  address: z.string().describe('host:port'),
  zone: z.string().optional(),
  version: z.string().optional(),
  weight: z.number().optional(),
  metadata: z.record(z.string(), z.string()).optional(),
  ttl: durationField
    .optional()
    .describe('remove the instance if it is not renewed within this time; required unless there is a check'),
  check: checkBody.optional(),
  takeOver: optional.boolean(
    'overwrite an existing registration with this id, even if a running application created it',
  ),
}

const { read, change } = operationsOn(({ store, world, allowsScripts, lookUpServices }) => ({
  lookUp: (range: KeySpan, { consistency, timeout }: Given<typeof readFields>, call: CallOptions) =>
    lookUpServices?.(range, { ...call, consistency, timeoutMs: timeout ?? lookupTimeoutMs }) ??
    readOrLastKnown(
      call,
      (options) => readRegistry(store, range, options),
      ({ instances }) => instances.length > 0,
    ),
  hosted: new HostedRegistrations(store, world),
  allowsScripts,
  store,
  world,
}))

/** Common to the operations on one instance. They are not audited, as frequent renewals would flood the log. */
const ofInstance = { input: instanceFields, answer: z.object({}), isAudited: false }

export const operations = {
  list: read({
    http: 'GET /services',
    id: 'listServices',
    summary: 'list all services that have instances',
    description:
      'Without a quorum, the node returns its last known state. The `X-Althing-Stale-Ms` header gives its age in milliseconds.',
    input: readFields,
    answer: z.array(service),
    headers: ['X-Althing-Stale-Ms'],
    run: async ({ lookUp }, query, call) => {
      const found = await lookUp(prefixRange(servicesPrefix), query, call)
      if (found.stale) call.setHeader?.('X-Althing-Stale-Ms', String(Math.round(found.ageMs)))
      const filter = { ...query, health: query.health ?? 'any' }
      return groupServices(found.instances.filter((each) => matches(each, filter)))
    },
  }),
  get: read({
    http: 'GET /services/{name}',
    id: 'getService',
    summary: 'list the usable instances of a service',
    description:
      'Without a quorum, the node returns its last known state, with `stale` set to true and its age in `ageMs`. Fails with `not-found` if the service has no instances.',
    input: { name: instanceFields.name, ...readFields },
    answer: knownService,
    run: async ({ lookUp }, { name, ...query }, call) => {
      const { instances, ...known } = await lookUp(serviceRange(name), query, call)
      const details = { stale: known.stale }
      if (instances.length === 0)
        throw new AlthingError('not-found', `service ${name} has no instances`, { details })
      return { name, ...known, instances: instances.filter((each) => matches(each, query)) }
    },
  }),
  register: change({
    ...ofInstance,
    http: 'PUT /services/{name}/{id}',
    id: 'registerInstance',
    summary: 'register or update an instance; repeating the request renews it',
    description: 'Only a node started with --checks all accepts script checks.',
    input: registration,
    bytesMax: 32 * 1_024,
    answer: instance,
    show: (_, { name, id, address }) => textLines([`registered ${name}/${id} at ${address}`]),
    run: async ({ hosted, allowsScripts }, { name: service, ...given }, call) => {
      if (given.check !== undefined && 'script' in given.check && allowsScripts !== true)
        throw refusal(
          'permission-denied',
          'script checks are disabled on this node; start it with --checks all',
        )
      return await hosted.register({ ...given, service, check: given.check && checkFrom(given.check) }, call)
    },
  }),
  renew: change({
    ...ofInstance,
    http: 'POST /services/{name}/{id}/renew',
    id: 'renewInstance',
    summary: 'renew the TTL of an instance; if this fails with `not-found`, register it again',
    answer: z.object({ ttlMs: z.number().nullable() }),
    show: (_, { name, id }) => `renewed ${name}/${id}\n`,
    run: async ({ hosted }, { name: service, id }, call) => ({
      ttlMs: (await hosted.renew({ service, id }, call)).ttlMs ?? null,
    }),
  }),
  report: change({
    ...ofInstance,
    http: 'POST /services/{name}/{id}/health',
    id: 'reportInstance',
    summary:
      'report the health of an instance; fails with `conflict` if the cluster runs a health check for that instance',
    input: { ...instanceFields, ok: flagField, note: z.string().max(256).optional() },
    bytesMax: 0,
    run: ({ hosted }, { name: service, id, ok, note }, call) =>
      hosted.report({ service, id }, ok, note, call).then(() => ({})),
  }),
  drain: change({
    ...ofInstance,
    http: 'POST /services/{name}/{id}/drain',
    id: 'drainInstance',
    summary: 'stop sending new requests to an instance, until it registers again',
    show: (_, { name, id }) => `${name}/${id} is draining\n`,
    run: ({ hosted }, { name: service, id }, call) => hosted.drain({ service, id }, call).then(() => ({})),
  }),
  deregister: change({
    ...ofInstance,
    http: 'DELETE /services/{name}/{id}',
    id: 'deregisterInstance',
    summary: 'remove an instance that was registered through this API',
    answer: z.object({ removed: z.boolean() }),
    show: ({ removed }, { name, id }) =>
      removed ? `removed ${name}/${id}\n` : `${name}/${id} was not registered\n`,
    run: async ({ hosted, store }, { name: service, id }, call) => {
      const removed = await hosted.deregister({ service, id }, call)
      if (removed) return { removed }
      throw await notRegistered(store, { service, id }, call)
    },
  }),
}
