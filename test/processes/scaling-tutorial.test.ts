// Follows docs/start/scale-a-service.md, on free ports.
import { copyFileSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Child, killAllChildren } from './support/child.ts'
import { eventually, pause } from './support/eventually.ts'
import { NodeCluster } from './support/node-cluster.ts'
import { packageFolder } from './support/package-folder.ts'
import { reservePorts } from '../engines/servers/reserve-ports.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

const page = readFileSync(join(packageFolder, 'docs/start/scale-a-service.md'), 'utf8')
const cwd = scratchFolder('scaling')
const [warehouse = 0, first = 0, second = 0, gateway = 0] = await reservePorts(4)
const at = (port: number, path = '') => `http://127.0.0.1:${port}${path}`
const env = { WAREHOUSE: at(warehouse), ALTHING_URL: 'memory:' }
let cluster: NodeCluster
let customer: Child

const node = (name: string, port: number, ...args: string[]) =>
  Child.script(`${name}.mjs`, args, { cwd, env: { ...env, PORT: `${port}` } })

/** Resolves with the next matching line. */
function next(child: Child, pattern: RegExp): Promise<string> {
  const seen = child.lines.length
  return eventually(`${pattern}`, () => child.lines.slice(seen).find((line) => pattern.test(line)))
}

async function startShop(port: number): Promise<Child> {
  const shop = node('shop', port)
  await next(shop, /is ready/)
  return shop
}

function althing(line: string, ...more: string[]): Child {
  expect(page).toContain(`npx althing ${line}`)
  return Child.command([...line.split(' '), ...more], { cwd, env })
}

async function outputOf(child: Child): Promise<string> {
  await child.ending()
  return child.errors + child.lines.join('\n')
}

async function curl(port: number, path: string, method = 'GET'): Promise<string> {
  const response = await fetch(at(port, path), { method })
  expect(response.ok).toBe(true)
  return await response.text()
}

async function startGateway(flags = ''): Promise<Child> {
  const child = althing(`gateway --service shop${flags}`, '--listen', `127.0.0.1:${gateway}`)
  await eventually('the gateway answers', () => curl(gateway, '/stock'))
  return child
}

beforeAll(() => {
  mkdirSync(join(cwd, 'node_modules'))
  symlinkSync(packageFolder, join(cwd, 'node_modules/althing'))
  for (const name of ['express', 'socket.io', 'socket.io-client'])
    symlinkSync(join(packageFolder, 'node_modules', name), join(cwd, 'node_modules', name))
  for (const name of ['shop', 'warehouse', 'customer', 'tasks'])
    copyFileSync(join(packageFolder, `docs/examples/scaling/${name}.ts`), join(cwd, `${name}.mjs`))
})

afterAll(async () => {
  await killAllChildren()
  removeScratchFolders()
})

describe('the tutorial on scaling', { tags: 'long' }, () => {
  test('one process serves until it stops', async () => {
    node('warehouse', warehouse)
    const shop = await startShop(first)
    customer = node('customer', 0, at(first))
    await next(customer, /got message 2/)
    shop.signal('SIGINT')
    await next(customer, /failed/)
    await Promise.all([customer.kill(), shop.ending()])
  })

  test('socket.io fails in turns, stays when sticky, and moves after a kill', async () => {
    cluster = await NodeCluster.startInsecure(3)
    env.ALTHING_URL = cluster.url
    const shops = { [first]: await startShop(first), [second]: await startShop(second) }
    const inTurn = await startGateway(' --balancer round-robin')
    customer = node('customer', 0, at(gateway))
    await next(customer, /failed/)
    await inTurn.kill()
    await startGateway()
    const port = Number(/\d+/.exec(await next(customer, /got message 3/))?.[0])
    await shops[port]?.kill()
    await next(customer, new RegExp(`shop-${port === first ? second : first} got message 1`))
    await startShop(port)
  })

  test('both shops share one load, and see a new price', async () => {
    for (const port of [first, second]) expect(await curl(port, '/price')).toBe('{"price":4,"reads":1}')
    await curl(first, '/price/6', 'PUT')
    await expect.poll(() => curl(second, '/price')).toContain('"price":6')
  })

  test('the gateway routes without a quorum', async () => {
    const frozen = [cluster.member(1), cluster.member(2)]
    for (const member of frozen) member.process.signal('SIGSTOP')
    expect((await althing('put greeting hello').ending()).code).not.toBe(0)
    expect(await curl(gateway, '/stock')).toContain('"stock":12')
    expect(await next(customer, /./)).toContain('got message')
    for (const member of frozen) member.process.signal('SIGCONT')
    await expect.poll(async () => (await althing('put greeting hello').ending()).code).toBe(0)
    const listed = await outputOf(althing('services shop'))
    for (const port of [first, second]) expect(listed).toContain(`shop-${port}`)
  })

  test('a task waits for a worker with enough memory', async () => {
    althing('compute work tasks.mjs --name small --memory 256MiB')
    await curl(gateway, '/reports/january', 'POST')
    await expect.poll(() => outputOf(althing('compute why january'))).toMatch(/small.*memory/)
    althing('compute work tasks.mjs --name large --memory 1GiB')
    await expect.poll(() => outputOf(althing('compute result january'))).toContain('78643200')
  })

  test('the report names the slow warehouse first', async () => {
    const send = async () => {
      for (let i = 0; i < 50; i++) await curl(gateway, '/stock').then(() => pause(100))
    }
    await send()
    await curl(warehouse, '/delay/300', 'PUT')
    const sinceMs = Date.now()
    await send()
    const report = await outputOf(althing('latency --since', `${Date.now() - sinceMs}ms`))
    expect(report.split('\n').slice(0, 4).join(' ')).toMatch(new RegExp(`127.0.0.1:${warehouse}.*GET /stock`))
  })
})
