import { type Althing, open } from 'althing'
import { fetchConsole } from 'althing/console'
import { afterAll, beforeAll, expect, test } from 'vitest'

const webhook = 'https://chat.test/hook/short'
const signing = 'the secret that signs alerts'
let althing: Althing
let token: string

beforeAll(async () => {
  althing = await open('memory:')
  const asked = Promise.withResolvers<string>()
  const refund = althing.workflows.open('refund', async (workflow) => {
    const approval = await workflow.createToken('approval')
    const link = `https://shop.test/approve/${approval.token}`
    await workflow.step('ask', async () => {
      await althing.queues.open('mails').add({ to: 'ada', link }, { id: 'ask' })
      await althing.topics.open('mails').publish({ to: 'ada', link })
      await althing.store.put('links/ada', link)
      asked.resolve(approval.token)
    })
    return await approval.wait()
  })
  await refund.start(1, { id: '7' })
  token = await asked.promise
  await althing.config.set('alerts', { off: [] }, { author: 'ada' })
  await althing.config.set('alerts', { webhook, secret: signing }, { author: 'ada' })
})
afterAll(() => althing.close())

async function read(permission: true | 'read-only', path: string): Promise<string> {
  const handle = fetchConsole({ althing, path: '/', alerts: false, authorize: () => permission })
  const reply = await handle(new Request(`http://localhost/api/v1/${path}`))
  expect(reply.status).toBe(200)
  let text = ''
  for await (const chunk of reply.body?.pipeThrough(new TextDecoderStream()) ?? []) {
    text += chunk
    if (text.includes('event: events')) break
  }
  return text.replace(/"valueBase64":"(.*?)"/g, (_, bytes: string) => atob(bytes))
}

test.each([
  'workflows/refund/7/history',
  'queues/mails/jobs/ask',
  'topics/mails/messages',
  'kv/links%2Fada',
  'kv/links%2Fada?raw=true',
  'kv?prefix=/althing/transactions/',
  'watch?prefix=links/&fromRevision=1',
])('%s shows an approval token to an operator, and not to a reader', async (path) => {
  expect(await read(true, path)).toContain(token)
  const text = await read('read-only', path)
  expect(text).toContain('***')
  expect(text).not.toContain(token.slice(0, 32))
})

test.each([
  'config/alerts',
  'config/alerts/effective',
  'config/alerts/versions/2',
  'config/alerts/diff?from=1&to=2',
  'kv?prefix=/althing/config/',
  'kv/%2Falthing%2Fconfig%2Fcurrent%2Falerts?raw=true',
  'watch?prefix=/althing/config/current/&fromRevision=1',
])("%s shows the alerts' webhook and secret to an operator, and not to a reader", async (path) => {
  const shownTo = async (permission: true | 'read-only') => {
    const text = await read(permission, path)
    return [webhook, signing].filter((secret) => text.includes(secret))
  }
  expect([await shownTo(true), await shownTo('read-only')]).toEqual([[webhook, signing], []])
})

test("a reader cannot compute a run's random values", async () => {
  expect(JSON.parse(await read('read-only', 'workflows/refund/7/history'))).toMatchObject({
    replay: { seed: '***' },
  })
})

test('a reader sees the rest of the data', async () => {
  expect(JSON.parse(await read('read-only', 'queues/mails/jobs/ask'))).toMatchObject({ id: 'ask' })
  expect(await read('read-only', 'kv/links%2Fada?raw=true')).toBe('"https://shop.test/approve/***"')
})
