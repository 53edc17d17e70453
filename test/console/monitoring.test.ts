import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { Althing, open, trace } from 'althing'
import { expressConsole, serveConsole } from 'althing/console'
import { createMiddleware } from 'althing/express'
import express from 'express'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { connectToOwner } from '../../src/engines/local/owner-client.ts'
import { listening } from '../../src/frameworks/web-servers.test-support.ts'
import { openedStoreOf, startConsole } from '../../src/programs/console/store-console.ts'
import { removeScratchFolders, scratchFolder } from '../processes/support/scratch-folder.ts'

afterAll(removeScratchFolders)

const read = async (url: string) => await (await fetch(url)).text()

test('shows the traces and logs of its own process and of others, and closes with the store', async () => {
  await using althing = await open('memory:', { traces: { service: 'own', share: 1 }, logs: true })
  const { url } = await serveConsole({ althing, listen: '127.0.0.1:0' })
  const other = await open('memory:', { traces: { service: 'other', to: url }, logs: true })
  other.logs.write('{"msg":"from the other"}')
  await other.close()
  althing.logs.write('{"msg":"from itself"}')
  for (const path of ['metrics', 'api/v1/workflows', 'api/v1/snapshot']) await read(url + path)
  await trace('order', () => althing.queues.open('mails').add('hello'))
  await expect.poll(() => read(`${url}api/v1/traces`)).toContain('order')
  // The console's own calls leave no traces.
  expect(JSON.parse(await read(`${url}api/v1/traces`))).toHaveLength(1)
  for (const line of ['from the other', 'from itself'])
    await expect.poll(() => read(`${url}api/v1/logs`)).toContain(line)
  expect(await read(`${url}metrics`)).toContain('althing_queue_jobs{queue="mails",state="waiting"} 1')
  await althing.close()
  await expect(read(url)).rejects.toThrow()
})

test('a mounted console has the first log lines, and its polling leaves no traces', async () => {
  await using althing = await open('memory:', { traces: { share: 1 }, logs: true })
  const app = express()
    .use(createMiddleware({ althing }))
    .get('/order', (_, reply) => reply.end())
  app.use('/ops', expressConsole({ althing, authorize: () => true }))
  althing.logs.write('{"msg":"started"}')
  const server = await listening(createServer(app))
  onTestFinished(async () => void (await server.close()))
  await expect.poll(() => read(`${server.url}/ops/api/v1/logs`)).toContain('started')
  await read(`${server.url}/order`)
  await expect.poll(() => read(`${server.url}/ops/api/v1/traces`)).toContain('/order')
  expect(await read(`${server.url}/ops/api/v1/traces`)).not.toContain('/ops')
})

test('of two consoles one sends each alert, the other takes over, and an outage is reported', async () => {
  const told: string[] = []
  const hook = await listening(
    createServer((request, reply) => void text(request).then((body) => reply.end(String(told.push(body))))),
  )
  onTestFinished(async () => void (await hook.close()))
  const folder = scratchFolder('alerts')
  await using owner = await open(`file:${folder}`)
  const world = { ...owner.world, logger: { log: () => {} } }
  await using althing = new Althing((await connectToOwner(world, folder)) ?? expect.unreachable(), world)
  const rules = [
    {
      name: 'Waiting',
      summary: '{queue} waits',
      metric: 'althing_queue_jobs',
      where: { state: 'waiting' },
      by: ['queue'],
      above: 0,
    },
    {
      name: 'AlthingProblem',
      summary: 'a problem',
      metric: 'althing_findings',
      where: { severity: 'problem' },
      above: 0,
    },
  ]
  await owner.config.set('alerts', { webhook: hook.url, rules }, { author: 'ada' })
  const access = { isOpen: true, identify: () => expect.unreachable() }
  const start = () =>
    startConsole(openedStoreOf({ althing }, []), { mode: 'mounted', access, alertsEveryMs: 50 })
  const first = await start()
  await expect.poll(async () => (await owner.raw.range({ key: '/althing/alerts/evaluator' })).count).toBe(1)
  const second = await start()
  onTestFinished(() => second.close())
  await owner.queues.open('mails').add(1)
  const states = async () =>
    (await owner.raw.range({ key: '/althing/alerts/', end: '/althing/alerts0' })).kvs
      .map(({ value }) => Buffer.from(value).toString())
      .join()
  await expect.poll(states).toContain('"told":"firing"')
  expect(await states()).not.toContain('Althing')
  await first.close()
  await owner.queues.open('bills').add(1)
  await expect.poll(() => told.length).toBe(2)
  await owner.close()
  await expect
    .poll(() => told)
    .toEqual(['mails waits', 'bills waits', 'is unreachable'].map((each) => expect.stringContaining(each)))
})
