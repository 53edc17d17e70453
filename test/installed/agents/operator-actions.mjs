// Runs in a compiled copy of the agents template, and prints each agent's history after an operator's action.
import { setTimeout as sleep } from 'node:timers/promises'
import { open } from 'althing'
import { startScriptedModel } from './dist/scripted-model.js'

let isFixed = false
const { url } = await startScriptedModel(async function* ({ messages }) {
  const question = messages.at(-1).content
  if (question === 'broken' && !isFixed) yield new Response(null, { status: 400 })
  yield 'hi'
  if (question === 'slow') for (;;) yield await sleep(200, '')
})
Object.assign(process.env, { MODEL_URL: url, MODEL: 'scripted' })
const { historyOf, openAgents } = await import('./dist/agents.js')
const { openTurns } = await import('./dist/turns.js')
const althing = await open('memory:', { logger: { log() {} } })
const agents = openAgents(althing)
await agents.host()
const chat = openTurns(althing, agents)

function ask(user, text) {
  const body = JSON.stringify({
    id: 'main',
    message: { id: text, role: 'user', parts: [{ type: 'text', text }] },
  })
  return chat.handle(new Request('http://127.0.0.1/chat', { method: 'POST', body }), { user })
}

const turnOf = async (key) => (await althing.workflows.search({ name: 'turn', key })).runs[0].id

const textsOf = async (user) =>
  (await historyOf(agents, user)).map(({ parts }) => parts.map(({ text = '' }) => text).join(''))

async function stop(action) {
  for await (const bytes of (await ask(action, 'slow')).body)
    if (Buffer.from(bytes).includes('text-delta')) break
  await chat.turns[action](await turnOf(action))
  while ((await textsOf(action)).length < 2) await sleep(100)
  await (await ask(action, 'hello')).text()
  return await textsOf(action)
}

async function restart() {
  await (await ask('ada', 'broken')).text()
  const id = await turnOf('ada')
  await chat.turns.result(id).catch(() => {})
  isFixed = true
  await chat.turns.restart(id, { step: 'model' })
  await chat.turns.result(id)
  return await textsOf('ada')
}

console.log(JSON.stringify(await Promise.all([stop('cancel'), stop('terminate'), restart()])))
await althing.close()
process.exit(0)
