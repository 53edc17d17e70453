// Kubernetes' API server keeps its objects on three of our nodes.
import { generateKeyPairSync } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import type { IncomingMessage } from 'node:http'
import { request } from 'node:https'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { text } from 'node:stream/consumers'
import { expect, onTestFinished, test } from 'vitest'
import { isOnPath } from '../../engines/servers/is-on-path.ts'
import { reservePorts } from '../../engines/servers/reserve-ports.ts'
import { ServerProcess } from '../../engines/servers/server-process.ts'
import { eventually, Hopeless } from '../support/eventually.ts'
import { packageFolder } from '../support/package-folder.ts'
import { scratchFolder } from '../support/scratch-folder.ts'
import { bareEnvironment, startEndpointCluster } from './endpoint-cluster.ts'

const cached = join(packageFolder, '.cache/kubernetes-server/bin/kube-apiserver')
const command = isOnPath('kube-apiserver') ? 'kube-apiserver' : existsSync(cached) ? cached : undefined
/** Config maps go through the server's cache, which watches us. It has none for secrets here, so their pages and watches are ours. */
const kinds = ['configmaps', 'secrets']

interface Described {
  readonly metadata: { readonly name: string; readonly resourceVersion: string; readonly continue?: string }
  readonly items: readonly Described[]
  readonly data: Readonly<Record<string, string>>
}

async function startApiServer(program: string, doors: readonly string[]) {
  const folder = scratchFolder('kubernetes')
  const [port] = await reservePorts(1)
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2_048 })
  writeFileSync(join(folder, 'accounts.key'), privateKey.export({ type: 'pkcs1', format: 'pem' }))
  writeFileSync(join(folder, 'tokens.csv'), 'of-the-test,admin,admin,system:masters\n')
  const flags = {
    'etcd-servers': doors.map((endpoint) => `http://${endpoint}`).join(','),
    'bind-address': '127.0.0.1',
    'advertise-address': '127.0.0.1',
    'endpoint-reconciler-type': 'none',
    'secure-port': port,
    'cert-dir': folder,
    'token-auth-file': 'tokens.csv',
    'authorization-mode': 'RBAC',
    'service-account-issuer': `https://127.0.0.1:${port}`,
    'service-account-key-file': 'accounts.key',
    'service-account-signing-key-file': 'accounts.key',
    'service-cluster-ip-range': '10.0.0.0/24',
    'watch-cache-sizes': 'secrets#0',
  }
  const args = Object.entries(flags).map(([name, value]) => `--${name}=${value}`)
  const server = new ServerProcess(program, args, { cwd: folder, env: bareEnvironment(folder) })
  server.start()
  onTestFinished(() => server.kill())
  const send = async (method: string, path: string, body?: object): Promise<IncomingMessage> => {
    const headers = { authorization: 'Bearer of-the-test', 'content-type': 'application/json' }
    const ca = readFileSync(join(folder, 'apiserver.crt'))
    const sent = request(`https://127.0.0.1:${port}${path}`, { method, headers, ca, agent: false })
    return (await once(sent.end(JSON.stringify(body)), 'response'))[0] as IncomingMessage
  }
  const ready = async (): Promise<void> => {
    await eventually('the API server is ready', async () => {
      if (!server.isRunning) throw new Hopeless('it has ended')
      return (await text(await send('GET', '/readyz'))) === 'ok'
    }).catch((error: unknown) => expect.fail(`${String(error)}\n${server.log}`))
  }
  await ready()
  return { send, ready }
}

test('kube-apiserver creates, lists, pages and watches while our leader is killed', async ({ skip }) => {
  if (command === undefined) return skip('kube-apiserver is not installed')
  const { doors, killLeader } = await startEndpointCluster('etcd')
  const { send, ready } = await startApiServer(command, doors)
  const call = async (method: string, path: string, body?: object) => {
    const response = await send(method, `/api/v1/namespaces${path}`, body)
    return { ...(JSON.parse(await text(response)) as Described), status: response.statusCode }
  }
  const names = Array.from({ length: 60 }, (_, i) => `item-${String(i).padStart(2, '0')}`)
  /** A write that was cut off may have happened, and its repetition then finds the name taken. */
  const create = async (some: readonly string[]): Promise<void> => {
    for (const name of some)
      for (const kind of kinds)
        await eventually(`${kind}/${name} is created`, async () =>
          [201, 409].includes((await call('POST', `/shop/${kind}`, { metadata: { name } })).status ?? 0),
        )
  }
  const pagesFrom = async (kind: string, page: Described): Promise<string[]> => {
    const rest = page.metadata.continue
    const next = rest
      ? await pagesFrom(kind, await call('GET', `/shop/${kind}?limit=7&continue=${rest}`))
      : []
    return [...page.items.map(({ metadata }) => metadata.name), ...next]
  }

  expect((await call('POST', '', { metadata: { name: 'shop' } })).status).toBe(201)
  const watched = kinds.map((): string[] => [])
  for (const [index, kind] of kinds.entries()) {
    const from = (await call('GET', `/shop/${kind}`)).metadata.resourceVersion
    const stream = await send('GET', `/api/v1/namespaces/shop/${kind}?watch=1&resourceVersion=${from}`)
    createInterface(stream)
      .on('error', () => {})
      .on('line', (line) => {
        const { type, object } = JSON.parse(line) as { type: string; object: Described }
        watched[index]?.push(`${type} ${object.metadata.name}`)
      })
  }
  await create(names.slice(0, 20))
  const firstPages = await Promise.all(kinds.map((kind) => call('GET', `/shop/${kind}?limit=7`)))
  await Promise.all([create(names.slice(20, 40)), killLeader()])
  await create(names.slice(40))

  for (const [index, kind] of kinds.entries()) {
    expect(await pagesFrom(kind, firstPages[index] as Described)).toEqual(names.slice(0, 20))
    expect(await pagesFrom(kind, await call('GET', `/shop/${kind}?limit=7`))).toEqual(names)
    const stale = await call('GET', `/shop/${kind}/item-00`)
    const update = async (a: string) =>
      (await call('PUT', `/shop/${kind}/item-00`, { ...stale, status: undefined, data: { a } })).status
    // The most that Kubernetes takes. With its metadata, that is over 1 MiB.
    const full = 'x'.repeat(2 ** 20)
    expect([await update(kind === 'secrets' ? btoa(full) : full), await update('eA==')]).toEqual([200, 409])
    expect((await call('DELETE', `/shop/${kind}/item-00`)).status).toBe(200)
    await eventually('the deletion is watched', () => watched[index]?.includes('DELETED item-00'))
    expect(watched[index]).toEqual([
      ...names.map((name) => `ADDED ${name}`),
      'MODIFIED item-00',
      'DELETED item-00',
    ])
  }
  await ready()
})
