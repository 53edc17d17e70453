import { Agent, MemorySession, Runner, tool } from '@openai/agents'
import { z } from 'zod'
import { model, sendMail } from './stand-ins.ts'

const mail = tool({
  name: 'mail',
  description: 'Sends a greeting.',
  parameters: z.object({ to: z.string() }),
  needsApproval: true,
  execute: ({ to }) => sendMail(to),
})
const mailer = new Agent({ name: 'Mailer', model, tools: [mail] })
const triage = new Agent({ name: 'Triage', model, handoffs: [mailer] })
const session = new MemorySession()

async function turn(text: string) {
  const runner = new Runner()
  let result = await runner.run(triage, text, { session })
  while (result.interruptions.length > 0) {
    for (const call of result.interruptions) result.state.approve(call)
    result = await runner.run(triage, result.state, { session })
  }
  return result.finalOutput
}
console.log(await turn('Say hello to Ada')) // I have sent it.
