import { z } from 'zod'
import { errorText } from '../../../core/base/error-text.ts'
import { AlthingError, refusal } from '../../../core/contracts/errors.ts'
import type { CallOptions, Store } from '../../../core/contracts/store.ts'
import type { ServiceInstance } from '../../discovery/discovery-types.ts'
import { decodeInstance, serviceRange } from '../../discovery/instance-entry.ts'
import { operationsOn } from '../../../core/block/operation.ts'
import { namedObject, optional, text, whole } from '../../../core/block/operation-fields.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import { formatNextRoutes, formatWhy } from './format-why.ts'
import { askGateway } from './gateway-admin.ts'
import { gatewayService } from './gateway-service.ts'

// The operations behind `althing gateway why` and `next`. They ask each gateway's admin endpoint.
export const about = 'inspect the routing decisions of the gateways on this machine'
export const tag = 'live'

const moved = z.object({ instanceId: z.string(), cause: z.string() }).optional()

const answeredBy = { gateway: z.string().describe('id of the gateway that answered') }

const explained = {
  requestId: z.string(),
  atMs: z.number(),
  method: z.string(),
  host: z.string(),
  path: z.string(),
  client: z.string().describe('identity of the client, such as `user:42`; empty if no service was chosen'),
  rule: z.string().optional(),
  service: z.string().optional(),
  attempts: z.array(
    z.object({
      instanceId: z.string(),
      reason: z.string(),
      movedFrom: moved,
      startedMs: z
        .number()
        .describe('milliseconds from the arrival of the request to the start of the attempt'),
      durationMs: optional.number('milliseconds until the response headers arrived or the attempt failed'),
      failure: z.string().optional(),
    }),
  ),
  refusal: optional.string('why the gateway rejected the request'),
  status: whole.describe('HTTP status, or 0 if there was no response'),
  end: optional.string('how the request ended; absent while it is in flight'),
  durationMs: z.number(),
}

const whyAnswer = namedObject('RequestRoute', { ...answeredBy, ...explained })

export type WhyAnswer = z.output<typeof whyAnswer>

const nextRoute = namedObject('NextRoute', {
  gateway: z.string(),
  rule: z.string().optional(),
  service: z.string().optional(),
  identity: z.object({ kind: z.string(), key: z.string() }),
  route: z.object({
    kind: z.enum(['to', 'none']),
    instance: z.object({ id: z.string(), address: z.string() }).optional(),
    reason: z.string().optional(),
    movedFrom: moved,
    cause: optional.string('why no instance can serve the request'),
  }),
})

export type NextRoute = z.output<typeof nextRoute>

const { read } = operationsOn(({ store }) => store)

export const operations = {
  why: read({
    summary: 'show which instance a request was routed to, and why',
    description:
      'Gateways remember only recent requests. Only gateways on the same machine as the node are queried.',
    input: { request: text(128).describe('id of the request, from the `x-request-id` response header') },
    answer: whyAnswer,
    run: (store, { request }, call) => explainRequest(store, request, call),
    show: formatWhy,
  }),
  next: read({
    summary: 'show where the next request of a client would be routed, and why',
    input: {
      user: optional.text(256, 'user id of the client'),
      device: optional.text(256, 'device id of the client'),
      address: optional.text(64, 'IP address of the client'),
      method: text(32)
        .default('GET')
        .describe('HTTP method of the hypothetical request, to match against the routing rules'),
      host: optional.text(253, 'Host header of the hypothetical request, such as shop.example.com'),
      path: text(1_024).default('/').describe('URL path of the hypothetical request, such as /orders'),
    },
    answer: z.array(nextRoute),
    run: (store, client, call) => explainNextRequest(store, client, call),
    show: formatNextRoutes,
  }),
}

async function explainRequest(store: Store, request: string, call: CallOptions): Promise<WhyAnswer> {
  const query = new URLSearchParams({ request })
  const { answers, problems } = await askAll(store, `/why?${query}`, z.object(explained), call)
  const [newest] = answers.toSorted((a, b) => b.atMs - a.atMs)
  if (newest !== undefined) return newest
  const silent = problems.length === 0 ? '' : ` (not asked: ${problems.join('; ')})`
  throw refusal('not-found', `no gateway on this machine has a record of the request ${request}${silent}`)
}

async function explainNextRequest(
  store: Store,
  client: Readonly<Record<string, string | undefined>>,
  call: CallOptions,
): Promise<NextRoute[]> {
  const given = Object.entries(client).filter((entry): entry is [string, string] => entry[1] !== undefined)
  const query = new URLSearchParams(given)
  const { answers, problems } = await askAll(store, `/why?${query}`, nextRoute.omit({ gateway: true }), call)
  if (answers.length > 0 || problems.length === 0) return answers
  throw new AlthingError('unavailable', `no gateway answers: ${problems.join('; ')}`)
}

/** Sends a query to every registered gateway on this machine. */
async function askAll<T extends object>(
  store: Store,
  target: string,
  schema: z.ZodType<T>,
  { signal, timeoutMs }: CallOptions,
) {
  const range = serviceRange(gatewayService)
  const { kvs } = await readWholeRange(store, range, { signal, timeoutMs })
  const instances = kvs.flatMap((kv) => decodeInstance(kv) ?? [])
  if (instances.length === 0) throw refusal('not-found', 'no gateway is registered')
  const answers: (T & { gateway: string })[] = []
  const problems: string[] = []
  const ask = async (instance: ServiceInstance): Promise<void> => {
    try {
      const answer = await askGateway(instance, target)
      if (answer !== undefined) answers.push({ ...schema.parse(answer), gateway: instance.id })
    } catch (error) {
      problems.push(`${instance.id}: ${errorText(error)}`)
    }
  }
  await Promise.all(instances.map(ask))
  return { answers, problems }
}
