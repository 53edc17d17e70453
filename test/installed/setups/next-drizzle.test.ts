import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, existsSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest'
import { TestBrowser } from '../../browser/browser.test-support.ts'
import { PostgresServer } from '../../engines/servers/postgres-server.ts'
import { reservePorts } from '../../engines/servers/reserve-ports.ts'
import { waitTimeoutMs } from '../../levels/level.ts'
import { removeScratchFolders, scratchFolder } from '../../processes/support/scratch-folder.ts'
import { env, run } from '../user-folder.ts'
import { nextApp } from './next-app.ts'
import { projectWith, writeFiles } from './projects.ts'

const packages =
  'next@16.5.3 react@19 react-dom@19 ai@7 @ai-sdk/react@4 zod@4 pg@8 drizzle-orm@0.45 drizzle-kit@0.31'
const next = 'node_modules/next/dist/bin/next'
const patiently = { timeout: 4 * waitTimeoutMs, interval: 500 }
let server: PostgresServer
let folder: string
let url: string
/** The arguments of `env` that run Node.js with the application's settings. */
let node: readonly string[]

beforeAll(async () => {
  server = await PostgresServer.start()
  folder = await projectWith(...packages.split(' '))
  const [port] = await reservePorts(1)
  url = `http://127.0.0.1:${port}`
  node = [
    'NEXT_TELEMETRY_DISABLED=1',
    'HOSTNAME=127.0.0.1',
    `PORT=${port}`,
    `DATABASE_URL=${server.url}`,
    process.execPath,
  ]
  writeFiles(folder, nextApp)
  await push()
})
afterAll(() => server.stop().finally(removeScratchFolders))

const push = () => run(folder, 'env', ...node, 'node_modules/.bin/drizzle-kit', 'push', '--force')
const edit = (file: string, from: string, to: string) =>
  writeFiles(folder, { [file]: String(nextApp[file]).replace(from, to) })
const request = (route: string, body?: unknown) =>
  fetch(`${url}/api/${route}`, { method: 'POST', body: JSON.stringify(body) })
const call = async (...given: Parameters<typeof request>) => await (await request(...given)).json()

/** Resolves with a function that kills the server. */
async function serve(cwd: string, ...args: readonly string[]): Promise<() => Promise<unknown>> {
  const child = spawn('env', [...node, ...args], {
    cwd,
    env,
    stdio: ['ignore', 'ignore', 'inherit'],
    detached: true,
  })
  const ended = once(child, 'close')
  const kill = async () => {
    if ((child.exitCode ?? child.signalCode) === null) process.kill(-(child.pid as number), 'SIGKILL')
    await ended
  }
  onTestFinished(kill)
  await expect.poll(async () => (await fetch(`${url}/admin`)).status, patiently).toBe(403)
  return kill
}

async function pay(id: unknown): Promise<unknown> {
  expect((await request('paid', { id, cents: 30 })).status).toBe(204)
  return await call('result', id)
}

test('next dev runs edited code, and drizzle-kit push leaves our tables alone', async () => {
  await serve(folder, next, 'dev', '--hostname', '127.0.0.1')
  const waiting = await call('orders')
  expect(await pay(await call('orders'))).toBe('shipped')
  expect((await request('paid', { id: waiting, cents: null })).status).toBe(500)
  await expect.poll(() => call('versions'), patiently).toEqual(['old'])

  edit('lib/orders.js', 'shipped', 'delivered')
  edit('app/api/versions/route.js', "'old'", "'new'")
  await expect.poll(async () => await pay(await call('orders')), patiently).toBe('delivered')
  await expect.poll(() => call('versions'), patiently).toEqual(['new'])

  edit('lib/schema.js', 'export', "export const notes = pgTable('notes', { text: text() })\nexport")
  await push()
  expect(await server.query('table notes')).toEqual([])
  expect(await pay(waiting)).toBe('delivered')
  const steps = await server.query('table althing.althing_steps')
  expect(await server.query('table invoices')).toEqual(steps.map(() => ({ cents: 30 })))
})

test('the standalone output has our threads and the console, and useChat survives a reload and a kill', async () => {
  writeFiles(folder, nextApp)
  await run(folder, 'env', ...node, next, 'build')
  // Away from the project, whose packages would hide a missing file.
  const output = scratchFolder('standalone')
  cpSync(join(folder, '.next/standalone'), output, { recursive: true, verbatimSymlinks: true })
  cpSync(join(folder, '.next/static'), join(output, '.next/static'), { recursive: true })
  const lateFiles = ['althing/dist/src/blocks/compute/adapters/executor-main.js', '@cfworker/json-schema']
  expect(lateFiles.filter((file) => !existsSync(join(output, 'node_modules', file)))).toEqual([])
  const kill = await serve(output, 'server.js')
  expect(await pay(await call('orders'))).toBe('shipped')
  expect(await call('busy')).toBe('held')

  const browser = await TestBrowser.start()
  onTestFinished(() => browser.close())
  const { page } = browser
  const shows = (text: string) =>
    expect.poll(() => page.locator('main p').allInnerTexts(), patiently).toEqual([text])
  await Promise.all([page.waitForResponse(/stream$/), page.goto(url)])
  await page.getByRole('button', { name: 'Ask' }).click()
  await shows('Thought 1. Answer 1.')
  await page.reload()
  await shows('Thought 1. Answer 1.')
  await kill()
  await serve(output, 'server.js')
  await shows('Thought 1. Answer 2.')
  await page.locator('[data-status=ready]').waitFor()

  const id = await call('orders')
  await page.context().addCookies([{ name: 'role', value: 'admin', url }])
  browser.errors.length = 0
  await page.goto(`${url}/admin/`)
  expect(browser.errors).toEqual([])
  await page.getByRole('navigation').getByRole('link', { name: 'Workflows' }).click()
  await page.getByText(String(id)).first().waitFor()
  const write = { method: 'PUT', body: 'hello', headers: { 'x-althing-console': '1' } }
  expect(await page.evaluate(async (init) => (await fetch('/admin/api/v1/kv/a', init)).status, write)).toBe(
    200,
  )
  expect([...browser.errors, ...browser.foreign]).toEqual([])
})
