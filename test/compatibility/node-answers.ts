// What operators type and programs ask, and what comes back.
import { anything } from './breaks.ts'
import type { NodeOfRelease } from './node-of-release.ts'

/** Each list in its order; the lists at the same time, since they touch different things. */
const commandLines: readonly (readonly string[])[] = [
  [
    'put greeting hello',
    'put greeting again --if-revision 0',
    'get greeting',
    'get nothing',
    'get greeting --url nonsense',
    'get',
    'txn {"compare":[{"key":"stock","target":"version","op":"=","value":0}],"then":[{"op":"put","key":"stock","value":"3"}]}',
    'txn {"compare":[{"key":"stock","target":"value","op":"=","value":"4"}],"else":[{"op":"get","key":"stock"}]}',
    'del --prefix gr',
  ],
  [
    'config schema site {"properties":{"pool":{"type":"integer"}}} --author ann',
    'config set site pool=10 region=north --author ann --message first',
    'config set site pool=many --author ann',
    'config set site pool=20 --author ben --share 10',
    'config promote site --author ben',
    'config rollback site 2 --author cy',
    'config diff site 2 3',
    'config history site --limit 1',
  ],
  [
    'service register web web-1 --address 10.0.0.3:80 --ttl 1h --weight 50 --meta rack=4',
    'services web',
    'service renew web web-1',
    'service deregister web web-1',
    'cron run nothing',
    'semaphores permits --set-limit 4 --by ann --reason tests',
    'lock job -- echo done',
    'locks nobody --release --by ann --reason tests',
  ],
  [
    'group create orders --replicas 1',
    'group remove orders',
    'member list',
    'quota 64MiB',
    'id new --kind segment --name invoices --count 2',
    'id explain 01890a5d-ac96-774b-bcce-b302099a8057',
    'check replicas',
    'status',
  ],
]

/** Method, path below `/api/v1` and body. */
const httpCalls: readonly string[] = [
  'PUT /kv/fruit%2Fapples 3',
  'PUT /kv/fruit%2Fapples?ifRevision=1 4',
  'GET /kv/fruit%2Fapples',
  'GET /kv/fruit%2Fapples?raw=true',
  'GET /kv/nothing',
  'GET /kv?prefix=fruit/&limit=0',
  'GET /kv?prefix=fruit/&limit=1',
  'POST /txn {"compare":[{"key":"fruit/apples","target":"value","op":"=","value":"3"}],"then":[{"op":"delete","prefix":"fruit/"}]}',
  'DELETE /kv/fruit%2Fapples',
  'POST /leases {"ttl":"1h"}',
  'POST /leases {"ttl":7}',
  'GET /leases',
  'PUT /semaphores/imports/limit {"limit":3,"by":"ann","reason":"tests"}',
  'GET /semaphores/imports',
  'GET /locks/nobody',
  'DELETE /locks/nobody?by=ann&reason=tests',
  'GET /elections',
  'GET /cron',
  'POST /cron/nothing/pause {"by":"ann","reason":"tests"}',
  'PUT /services/shop/shop-1 {"address":"10.0.0.4:80","ttl":"1h","metadata":{"rack":"4"}}',
  'PUT /services/shop/shop-2 {"address":"nowhere"}',
  'POST /services/shop/shop-1/health?ok=false&note=tired',
  'GET /services/shop?health=any',
  'POST /services/shop/shop-1/drain',
  'DELETE /services/shop/shop-1',
  'PUT /config/shop/schema {"schema":{"properties":{"pool":{"type":"integer"}}},"author":"ann"}',
  'POST /config/shop/change {"set":{"pool":10},"author":"ann","message":"first"}',
  'POST /config/shop/change {"set":{"pool":"many"},"author":"ann"}',
  'POST /config/shop/change {"set":{"pool":20},"author":"ben","release":{"share":10}}',
  'POST /config/shop/abort {"author":"ben"}',
  'POST /config/shop/rollback {"to":1,"author":"cy"}',
  'GET /config/shop',
  'GET /config/shop/effective?instance=shop-1',
  'GET /config/shop/history?limit=2',
  'GET /config/shop/diff?from=2&to=4',
  'GET /members',
  'GET /groups',
  'GET /login',
  'GET /status',
  'GET /nothing',
]

/** Of the blocks that came after the first release. Made last, because the other answers list groups and leases. */
export const blockCalls: readonly string[] = [
  'POST /queues/mails/jobs {"data":"[1]","id":"7","priority":2}',
  'POST /queues/mails/jobs {"data":"2","id":"7"}',
  'GET /queues/mails/jobs/7',
  'GET /queues/mails/jobs/nothing',
  'POST /queues/mails/pause {}',
  'POST /queues/mails/jobs/7/cancel {}',
  'POST /bus/exchanges/orders/bind {"queue":"mails","rule":"orders.*"}',
  'GET /bus/exchanges',
  'PUT /topics/orders {"partitions":2}',
  'PUT /topics/orders {"partitions":3}',
  'POST /topics/orders/messages {"data":"7","key":"größe"}',
  'POST /topics/orders/groups/billing/reset {"to":"end"}',
  'PUT /files/content/note hello',
  'GET /files/content/note',
  'POST /files/mkdir {"path":"/note"}',
  'GET /files/usage',
  'POST /compute/tasks {"task":"double","id":"7"}',
  'DELETE /compute/tasks/7',
  'POST /caches/users/clear {}',
  'GET /workflows',
  'GET /workflows/order/nothing',
  'GET /streams/jobs/nothing',
  'GET /shards/nothing',
]

/** They tell how the node is doing. The document of the HTTP API says which fields are always there. */
const conditions = ['status', 'GET /status', 'member list', 'GET /members', 'GET /groups']

export async function answersToCalls(
  node: NodeOfRelease,
  calls = httpCalls,
): Promise<Readonly<Record<string, unknown>>> {
  const answers: Record<string, unknown> = {}
  for (const call of calls) {
    const [method, path, body] = call.split(' ') as [string, string, string?]
    const reply = await fetch(`${node.http}/api/v1${path}`, {
      method,
      headers: { authorization: `Bearer ${node.token}` },
      ...(body === undefined ? {} : { body }),
    })
    const text = await reply.text()
    const type = reply.headers.get('content-type')
    const content = type?.startsWith('application/json') === true ? (JSON.parse(text) as unknown) : text
    answers[call] = {
      status: reply.status,
      type,
      body: conditions.includes(call) ? fieldsOf(content) : masked(content),
    }
  }
  return answers
}

async function answerTo(node: NodeOfRelease, line: string): Promise<unknown> {
  const { code, answer } = await node.run(line.split(' '))
  return conditions.includes(line) ? { answer: fieldsOf(answer) } : { code, answer: masked(answer) }
}

export async function answersToCommands(node: NodeOfRelease): Promise<Readonly<Record<string, unknown>>> {
  const answers = commandLines.map(async (lines) => {
    const given: [string, unknown][] = []
    for (const line of lines) given.push([line, await answerTo(node, line)])
    return given
  })
  return Object.fromEntries((await Promise.all(answers)).flat())
}

export interface Metric {
  readonly kind: string
  /** None while it has no values. */
  readonly labels: readonly string[]
}

/** By name: alerts and dashboards ask for these. */
export async function metricsOf({ http }: NodeOfRelease): Promise<Readonly<Record<string, Metric>>> {
  const text = await (await fetch(`${http}/metrics`)).text()
  const labelsOf = (name: string): readonly string[] => {
    const samples = text.matchAll(new RegExp(`^${name}(?:_bucket)?\\{(.*)\\}`, 'gm'))
    const labels = [...samples].flatMap(([, pairs = '']) => [...pairs.matchAll(/(\w+)="/g)])
    return [...new Set(labels.map(([, label = '']) => label))].toSorted()
  }
  const kinds = text.matchAll(/^# TYPE (\w+) (\w+)$/gm)
  return Object.fromEntries(
    [...kinds].map(([, name = '', kind = '']) => [name, { kind, labels: labelsOf(name) }]),
  )
}

/** Texts may be corrected, and what is numbered or timed differs from run to run. */
const varying =
  /^(message|reason)$|revision$|index$|^(token|lease|term)$|(At|since|wall|remaining|uptime)Ms$/i

function masked(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(masked)
  if (typeof value === 'string') return value.replaceAll(/127\.0\.0\.1:\d+/g, '127.0.0.1:PORT')
  if (typeof value !== 'object' || value === null) return value
  return Object.fromEntries(
    Object.entries(value).map(([name, field]) => [name, varying.test(name) ? anything : masked(field)]),
  )
}

/** Of an answer about how a machine is doing: what it tells of, not how that is. */
function fieldsOf(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return anything
  return Object.fromEntries(Object.keys(value).map((name) => [name, anything]))
}
