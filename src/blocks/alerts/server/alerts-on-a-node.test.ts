import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { expect, test } from 'vitest'
import { openHttpTestBed } from '../../../programs/http/http-test-bed.test-support.ts'

interface Overview {
  readonly alerts: readonly { readonly rule: string; readonly state: string; readonly value: number }[]
}

test('a node judges its own metrics, tells a webhook, and has nothing to say of a healthy cluster', async () => {
  const told: string[] = []
  const hook = createServer((request, response) => {
    void text(request).then((body) => {
      told.push((JSON.parse(body) as { text: string }).text)
      response.end()
    })
  })
  hook.listen(0, '127.0.0.1')
  await once(hook, 'listening')
  const webhook = `http://127.0.0.1:${(hook.address() as AddressInfo).port}/hook`
  await using bed = await openHttpTestBed({ alertsEveryMs: 20 })
  const rule = { name: 'Keys', summary: '{value} keys on {node}', metric: 'althing_store_keys', by: ['node'] }
  const values = { webhook, rules: [{ ...rule, above: 0 }] }
  const change = { method: 'POST', headers: { 'content-type': 'application/json' } }
  await bed.json('/api/v1/config/alerts/change', {
    ...change,
    body: JSON.stringify({ set: values, author: 'ada' }),
  })
  await bed.fetch('/api/v1/kv/a', { method: 'PUT', body: 'v' })
  while (told.length === 0) await new Promise((resolve) => setImmediate(resolve))
  expect(told).toEqual([expect.stringMatching(/^TICKET Keys: \d+ keys on 1$/)])
  const { alerts } = (await bed.json('/api/v1/alerts')) as Overview
  expect(alerts.filter(({ state }) => state === 'firing')).toMatchObject([{ rule: 'Keys' }])
  hook.close()
})
