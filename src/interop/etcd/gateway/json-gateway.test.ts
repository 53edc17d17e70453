import { once } from 'node:events'
import { Agent, type IncomingMessage, request } from 'node:http'
import { connect } from 'node:http2'
import { createRequire } from 'node:module'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { loadSync } from '@grpc/proto-loader'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { EndpointFixture, rootPassword } from '../../endpoints/endpoint-fixture.test-support.ts'
import { jsonMethods } from './json-gateway.ts'
import { JsonMessage } from './json-message.ts'
import { enums, messages } from './json-schema.ts'

const agent = new Agent({ keepAlive: true })
let bed: EndpointFixture

beforeAll(async () => void (bed = await EndpointFixture.open({ endpoints: ['etcd'] })))
afterAll(async () => {
  agent.destroy()
  await bed.close()
})

function begin(path: string, headers = {}, at = bed) {
  const sent = request(`http://${at.address('etcd')}/${path}`, { method: 'POST', agent, headers })
  const response = once(sent, 'response').then(([first]) => first as IncomingMessage)
  return { sent, response }
}

async function post(path: string, body: object | string, headers = {}, at = bed) {
  const { sent, response } = begin(path, headers, at)
  sent.end(typeof body === 'string' ? body : JSON.stringify(body))
  return { status: (await response).statusCode, ...JSON.parse(await text(await response)) }
}

async function linesOf(response: Promise<IncomingMessage>) {
  const lines = createInterface(await response)[Symbol.asyncIterator]()
  return async () => JSON.parse(String((await lines.next()).value ?? null))
}

describe('the JSON gateway', () => {
  test('keeps all digits of an id that is sent as a number, and takes both spellings of a name', async () => {
    const ID = '4611686018427387905'
    expect(await post('v3/lease/grant', `{"TTL": 30, "ID": ${ID}}`)).toMatchObject({ ID, TTL: '30' })
    await post('v3/kv/put', { key: btoa('a'), value: `${btoa('one')}\n`, lease: ID, unknown: 1 })
    const { prev_kv } = await post('v3beta/kv/put', { key: btoa('a'), prevKv: true, lease: null })
    expect(prev_kv).toMatchObject({ key: btoa('a'), value: btoa('one'), version: '1', lease: ID })
  })

  test('answers each request of a stream while the stream is open', async () => {
    const { sent, response } = begin('v3/watch')
    const create = JSON.stringify({ create_request: { key: btoa('w'), filters: ['NODELETE'], note: '"}\\' } })
    for (const letter of create) sent.write(letter)
    const next = await linesOf(response)
    expect((await next()).result.created).toBe(true)
    await post('v3/kv/put', { key: btoa('w') })
    await post('v3/kv/deleterange', { key: btoa('w') })
    expect((await next()).result.events).toMatchObject([{ kv: { key: btoa('w') } }])
    sent.write('\n{"cancel_request":{}}{')
    expect((await next()).result.canceled).toBe(true)
    sent.end()
    expect((await next()).error).toMatchObject({ grpc_code: 3, http_code: 400 })
    expect(await next()).toBeNull()
  })

  test('takes a waiter that hangs up out of the queue of a lock', async () => {
    const lock = async () => ({ name: btoa('l'), lease: (await post('v3/lease/grant', { TTL: 600 })).ID })
    const waiters = async () => (await bed.store.range({ key: 'l/', end: 'l0' })).count
    expect((await post('v3/lock/lock', await lock())).status).toBe(200)
    const { sent, response } = begin('v3/lock/lock')
    response.catch(() => {})
    sent.end(JSON.stringify(await lock()))
    await expect.poll(waiters).toBe(2)
    sent.destroy()
    await expect.poll(waiters).toBe(1)
  })

  test.each([
    ['v3/kv/put', '{"key":"plain"}', 400, 'key is "plain", but must be Base64'],
    ['v3/kv/put', '{"key":"Yg==","lease":1.5}', 400, 'lease is 1.5, but must be an integer'],
    ['v3/kv/put', '{"key":"Yg==","lease":9223372036854775808}', 400, 'must be an integer'],
    ['v3/kv/put', '{"key":"Yg=="', 400, 'not valid JSON'],
    ['v3/kv/put', '[]', 400, 'must be an object'],
    ['v3/kv/put', '', 400, 'key is not provided'],
    ['v3/kv/txn', '{"compare":[{"target":"AGE"}]}', 400, 'one of VERSION, CREATE'],
    ['v3/kv/txn', '['.repeat(500), 400, 'nested'],
    ['v3/kv/put', ' '.repeat(5_000_000), 429, 'larger than max'],
    ['v3/constructor', '{}', 404, 'v3 API'],
  ])('refuses a bad request to %s (%#), and keeps the connection', async (path, body, status, words) => {
    expect(await post(path, body)).toMatchObject({ status, error: expect.stringContaining(words) })
    expect((await post('v3/kv/range', { key: btoa('b') })).kvs).toBeUndefined()
  })

  test('refuses what a web page posts', async () => {
    const { status } = await post('v3/kv/put', { key: btoa('page') }, { origin: 'https://site.example' })
    expect([status, (await bed.store.range({ key: 'page' })).count]).toEqual([403, 0])
  })

  test('speaks HTTP/2 too', async () => {
    const session = connect(`http://${bed.address('etcd')}`)
    const stream = session.request({ ':method': 'POST', ':path': '/v3/cluster/member/list' }).end('{}')
    const { members } = JSON.parse(await text(stream).finally(() => session.destroy()))
    expect(members).toMatchObject([{ ID: '1', clientURLs: [`http://${bed.address('etcd')}`] }])
  })

  test('needs a token under access control, and ends its watches when the node stops', async () => {
    await using secured = await EndpointFixture.open({ endpoints: ['etcd'], hasAccessControl: true })
    const put = (headers: object) => post('v3/kv/put', { key: btoa('a') }, headers, secured)
    expect(await put({})).toMatchObject({ status: 400, error: 'etcdserver: user name is empty' })
    expect(await put({ authorization: 'x.1' })).toMatchObject({ status: 401, code: 16 })
    const { token } = await post(
      'v3/auth/authenticate',
      { name: 'root', password: rootPassword },
      {},
      secured,
    )
    expect((await put({ authorization: token })).status).toBe(200)
    const { sent, response } = begin('v3/watch', { authorization: token }, secured)
    sent.end(JSON.stringify({ create_request: { key: btoa('a') } }))
    const next = await linesOf(response)
    expect((await next()).result.created).toBe(true)
    await secured.stop(0)
    expect((await next()).error).toMatchObject({ grpc_code: 14, message: 'etcdserver: server stopped' })
  })
})

interface Descriptor {
  readonly field: readonly { name: string; number: number; label: string; type: string }[]
}

test("the fields are those of etcd's own definition", () => {
  const file = createRequire(import.meta.url).resolve('etcd3/proto/rpc.proto')
  const definitions = loadSync(file, { keepCase: true }) as Record<string, Record<string, unknown>>
  const known = Object.values(definitions).flatMap((each) => ('format' in each ? [] : Object.values(each)))
  const methods = known as {
    path: string
    requestType: { type: Descriptor }
    responseType: { type: Descriptor }
  }[]
  const kindOf = (type: string): string => (type in enums ? 'enum' : type in messages ? 'message' : type)
  const ours = ({ fields }: JsonMessage) =>
    fields.map(({ name, number, type, isList }) => `${number} ${name} ${kindOf(type)} ${isList}`)
  const theirs = ({ field }: Descriptor) =>
    field.map(
      ({ name, number, type, label }) =>
        `${number} ${name} ${type.slice(5).toLowerCase()} ${label.endsWith('REPEATED')}`,
    )
  const pairs = [...jsonMethods.values()].flatMap(({ path, request, response }) => {
    const method = methods.find((each) => each.path === path)
    // A method that is unimplemented has no response.
    if (method === undefined || /MemberAdd|Downgrade/.test(path)) return []
    return [[request, method.requestType.type] as const, [response, method.responseType.type] as const]
  })
  const inner = {
    Member: 'etcdserverpb.Member',
    Alarm: 'etcdserverpb.AlarmMember',
    Permission: 'authpb.Permission',
    Event: 'mvccpb.Event',
    Compare: 'etcdserverpb.Compare',
    WatchCreate: 'etcdserverpb.WatchCreateRequest',
  }
  for (const [name, full] of Object.entries(inner))
    pairs.push([new JsonMessage(messages[name] ?? ''), definitions[full]?.['type'] as Descriptor])
  expect(pairs.length).toBeGreaterThan(70)
  // That definition is older than a few fields, and we ignore a password that comes hashed.
  const shared = (fields: string[]) =>
    fields.filter((each) => !/hashedPassword|hash_revision|linearizable/.test(each)).sort()
  for (const [message, descriptor] of pairs) expect(shared(ours(message))).toEqual(shared(theirs(descriptor)))
})
