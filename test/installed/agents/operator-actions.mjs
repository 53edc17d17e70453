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
const { openAgents } = await import('./dist/agents.js')
const { outputOf } = await import('./dist/turns.js')
const althing = await open('memory:', { compatibility: '0.7', logger: { log() {} } })
const agents = openAgents(althing)
await agents.host()
const turns = althing.workflows.open('turn')

async function until(agent, isReady) {
  for (;;) {
    const history = await agents.call(agent, 'history')
    if (isReady(history)) return history
    await sleep(100)
  }
}

async function ended(agent, isReady) {
  const history = await until(agent, isReady)
  for await (const event of outputOf(althing, agent, '1').follow()) if (event.type === 'end') break
  return history.map(({ answer, error }) => error ?? answer)
}

async function stop(action) {
  await agents.call(action, 'ask', { id: '1', question: 'slow' })
  for await (const event of outputOf(althing, action, '1').follow())
    if (event.type === 'chunk' && event.data.type === 'text-delta') break
  await turns[action](`${action}/1`)
  await agents.call(action, 'ask', { id: '2', question: 'hello' })
  return await ended(action, ([first, second]) => first.error && second?.answer)
}

async function restart() {
  await agents.call('ada', 'ask', { id: '1', question: 'broken' })
  await until('ada', ([turn]) => turn.error)
  isFixed = true
  await turns.restart('ada/1', { step: 'model' })
  return await ended('ada', ([turn]) => turn.answer)
}

console.log(JSON.stringify(await Promise.all([stop('cancel'), stop('terminate'), restart()])))
await althing.close()
process.exit(0)
