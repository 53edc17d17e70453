// Ordinary tools of the AI SDK. Each call runs as a step.
import { tool } from 'ai'
import type { StepContext } from 'althing'
import { inWorkflow, stepOf } from 'althing/ai'
import { z } from 'zod'

const maxResultChars = 10_000

export const search = tool({
  description: 'Searches the documents.',
  inputSchema: z.object({ query: z.string() }),
  execute: (input, options) => callService('search', input, stepOf(options)),
})

export const sendMail = tool({
  description: 'Sends a mail, if the user approves.',
  inputSchema: z.object({ to: z.string(), text: z.string() }),
  execute: (input, options) => callService('sendMail', input, stepOf(options)),
})

export const toolApproval = { sendMail: 'user-approval' } as const

/** It starts a child workflow, so it is workflow code and not a step. */
export function researchWith(subAgent: (topic: string) => Promise<string>) {
  const research = tool({
    description: 'Has another agent research a topic.',
    inputSchema: z.object({ topic: z.string() }),
    execute: ({ topic }) => subAgent(topic),
  })
  return inWorkflow(research)
}

/** A step can run twice, but with the same `key`. Pass it on, so that the service sends a mail only once. */
async function callService(name: string, input: object, { key, signal }: StepContext): Promise<string> {
  const { TOOLS_URL } = process.env
  if (!TOOLS_URL) return `${name} did nothing, because TOOLS_URL is not set.`
  const headers = { 'content-type': 'application/json', 'idempotency-key': key }
  const body = JSON.stringify(input)
  const response = await fetch(`${TOOLS_URL}/${name}`, { method: 'POST', headers, body, signal })
  if (response.ok) return (await response.text()).slice(0, maxResultChars)
  // The model gets this error. With `attempts` in `toolSteps`, the response says whether to try again, and when.
  throw Object.assign(new Error(`${name} failed with status ${response.status}`), { response })
}
