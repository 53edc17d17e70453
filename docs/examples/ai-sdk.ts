import { isStepCount, streamText, tool, type UIMessageChunk } from 'ai'
import { open } from 'althing'
import { durable, durableStream, stepOf } from 'althing/ai'
import { z } from 'zod'
import { book, model, modelCalling, payBack, provider, sendMail } from './ai-sdk/stand-ins.ts'

const althing = await open('memory:')

const mail = tool({
  inputSchema: z.object({ to: z.string(), text: z.string() }),
  execute: (input, options) => sendMail(input, { idempotencyKey: stepOf(options).key }),
})

const turns = althing.workflows.open('turn', async (workflow, prompt: string) => {
  const result = streamText({
    ...durable(workflow, { model, tools: { mail } }),
    prompt,
    stopWhen: isStepCount(20),
  })
  return await result.text
})
console.log(await turns.run('Say hello to Ada')) // I have sent it.

const output = (id: string) => althing.bus.live<UIMessageChunk>(`answer/${id}`)
const answers = althing.workflows.open(
  'answer',
  (workflow, prompt: string) =>
    durableStream(workflow, { live: output(workflow.id) }, (durable) =>
      streamText({
        ...durable({ model, tools: { mail } }),
        prompt,
        stopWhen: isStepCount(20),
      }).toUIMessageStream(),
    ),
  { output },
)
console.log((await answers.run('Say hello to Ada')).parts.at(-1)?.type) // text

const asked = Promise.withResolvers<string>()
const sendLink = async (token: string, _key: string) => asked.resolve(token)
const mailers = althing.workflows.open('mailer', async (workflow, prompt: string) => {
  const settings = durable(
    workflow,
    { model, tools: { mail }, toolApproval: { mail: 'user-approval' } },
    { onApproval: ({ token }, { key }) => sendLink(token, key) },
  )
  return await streamText({ ...settings, prompt, stopWhen: isStepCount(20) }).text
})

const { id } = await mailers.start('Say hello to Ada')
const token = await asked.promise // from the link, perhaps hours later
console.log(await althing.workflows.resolveToken(token, true)) // accepted
console.log(await mailers.result(id))

const refunds = althing.workflows.open('refund', async (workflow, { order }: { order: string }) => {
  const receipt = await workflow.step('pay', ({ key }) => payBack(order, { idempotencyKey: key }))
  await workflow.step('book', () => book(order, receipt))
  return receipt
})
const refund = tool({
  inputSchema: z.object({ order: z.string() }),
  execute: (input, options) => refunds.run(input, { id: stepOf(options).key, signal: options.abortSignal }),
})
const support = althing.workflows.open('support', async (workflow, prompt: string) => {
  const settings = durable(workflow, { model: modelCalling('refund', { order: '7' }), tools: { refund } })
  return await streamText({ ...settings, prompt, stopWhen: isStepCount(20) }).text
})
const turn = await support.start('Refund order 7')
await provider.lostReply
await support.terminate(turn.id, { reason: 'the user stopped it' })
console.log(await provider.booking) // order 7: receipt 1

await althing.drain()
await althing.close()
