// The real service in its own process, with a scripted model.
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import type { Turn } from './agents.ts'
import { type ChatRequest, startScriptedModel } from './scripted-model.ts'

async function* script({ messages }: ChatRequest): AsyncGenerator<string> {
  const question = messages.at(-1)?.content
  yield `${messages.length} messages`
  if (question === 'fail') throw await sleep(50, new Error('failed'))
  if (question === 'ramble') for (;;) yield await sleep(50, '.')
}

await test('an agent', { timeout: 120_000 }, async (context) => {
  const model = { MODEL_URL: (await startScriptedModel(script)).url, MODEL: 'scripted' }
  const service = spawn(process.execPath, [fileURLToPath(new URL('main.js', import.meta.url))], {
    env: { ...process.env, ...model, ALTHING_URL: 'memory:', HOST: '127.0.0.1', PORT: '0' },
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  context.after(() => service.kill('SIGKILL'))
  const url = String(await once(createInterface(service.stdout), 'line')).replace('Listening on ', '')
  const call = (path: string, method?: string, body?: string) =>
    fetch(`${url}/agents${path}`, { method, body })
  const ask = (id: string, question: string) => call(`/ada/turns/${id}`, 'PUT', question)
  const events = async (id: string) => await (await call(`/ada/turns/${id}`)).text()
  const history = async () => (await (await call('/ada')).json()) as Turn[]

  await context.test('streams each answer once, and remembers the conversation', async () => {
    for (const id of ['1', '1', '2']) assert.equal((await ask(id, 'hello')).status, 202)
    assert.match(await events('2'), /"data":"4 messages"/)
    assert.equal((await history()).length, 2)
  })

  await context.test('goes on after a stopped turn, and reports a failed one', async () => {
    await ask('3', 'ramble')
    for await (const bytes of (await call('/ada/turns/3')).body ?? [])
      if (Buffer.from(bytes).includes('chunk')) break
    await ask('4', 'fail')
    await call('/ada/turns/3/stop', 'POST')
    assert.match(await events('4'), /the model failed/)
    assert.equal((await history())[2]?.error, 'stopped')
  })

  await context.test('can be listed and deleted', async () => {
    assert.deepEqual(await (await call('')).json(), ['ada'])
    await call('/ada', 'DELETE')
    assert.deepEqual(await history(), [])
  })
})
