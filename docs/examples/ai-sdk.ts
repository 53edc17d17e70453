import { isStepCount, type ModelMessage, streamText, tool, type UIMessageChunk } from 'ai'
import { open } from 'althing'
import { durable, stepOf } from 'althing/ai'
import { z } from 'zod'
import { book, model, modelCalling, payBack, provider, sendMail } from './ai-sdk/stand-ins.ts'

const althing = await open('memory:', { compatibility: '0.7' })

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
const chats = althing.workflows.open(
  'chat',
  async (workflow, prompt: string) => {
    const settings = durable(
      workflow,
      { model, tools: { mail }, toolApproval: { mail: 'user-approval' } },
      { live: output(workflow.id) },
    )
    return await streamText({ ...settings, prompt, stopWhen: isStepCount(20) }).text
  },
  { output },
)

const { id } = await chats.start('Say hello to Ada')
for await (const event of output(id).follow())
  if (event.type === 'chunk' && event.data.type === 'tool-approval-request')
    console.log(await althing.workflows.resolveToken(event.data.approvalId, true)) // accepted
console.log(await chats.result(id))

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

const memories = althing.actors.open('memories', {
  state: {},
  methods: {
    recall: (self) => self.list<ModelMessage>('messages').slice(-40),
    remember: (self, messages: ModelMessage[]) => self.list('messages').push(...messages),
  },
})
await memories.host()

const conversations = althing.workflows.open(
  'conversation',
  async (workflow, { user, text }: { user: string; text: string }) => {
    const earlier = await workflow.step('recall', () => memories.call(user, 'recall'))
    const question = { role: 'user', content: text } as const
    const answer = await streamText({
      ...durable(workflow, { model, tools: { mail } }),
      messages: [...(earlier as ModelMessage[]), question],
      stopWhen: isStepCount(20),
    }).text
    await workflow.step('remember', ({ key }) =>
      memories.call(user, 'remember', [question, { role: 'assistant', content: answer }], { key }),
    )
    return answer
  },
  { perKey: { concurrency: 1 } },
)
await conversations.run({ user: 'grace', text: 'Say hello to Ada' }, { key: 'grace' })
await conversations.run({ user: 'grace', text: 'And again' }, { key: 'grace' })
console.log((await memories.call('grace', 'recall')).map(({ content }) => content))
await althing.drain()
await althing.close()
