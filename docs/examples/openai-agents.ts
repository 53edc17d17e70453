import { Agent, MemorySession, tool } from '@openai/agents'
import { open, type WorkflowContext } from 'althing'
import { durable, idempotencyKey } from 'althing/openai-agents'
import { z } from 'zod'
import { model, sendMail } from './openai-agents/stand-ins.ts'

const althing = await open('memory:')

const mail = tool({
  name: 'mail',
  description: 'Sends a greeting.',
  parameters: z.object({ to: z.string() }),
  needsApproval: true,
  execute: ({ to }) => sendMail(to, { idempotencyKey: idempotencyKey() }),
})
const mailer = new Agent({ name: 'Mailer', model, tools: [mail] })
const triage = new Agent({ name: 'Triage', model, handoffs: [mailer] })
const session = new MemorySession()

async function turn(workflow: WorkflowContext, text: string) {
  const runner = durable(workflow)
  let result = await runner.run(triage, text, { session })
  while (result.interruptions.length > 0) {
    await runner.approvals(result, (token) => althing.workflows.resolveToken(token, true))
    result = await runner.run(triage, result.state, { session })
  }
  return result.finalOutput
}
console.log(await althing.workflows.open('turn', turn).run('Say hello to Ada')) // I have sent it.

// Streaming is new.
const output = (id: string) => althing.bus.live(`answer/${id}`)
const chats = althing.workflows.open(
  'chat',
  async (workflow, text: string) => {
    const runner = durable(workflow, { live: output(workflow.id) })
    const result = await runner.run(mailer, text, { stream: true })
    await runner.show(result.toTextStream())
    await result.completed
  },
  { output },
)
await chats.run('Greet Ada', { id: '1' })
console.log((await output('1').read())?.chunks.join('')) // Hello, Ada.
await althing.close()
