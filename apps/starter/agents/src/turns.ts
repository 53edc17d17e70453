// A turn is a workflow. Each model call and tool call is a step, so a crash repeats only those that were running.
import { convertToModelMessages, streamText } from 'ai'
import type { Althing, WorkflowContext } from 'althing'
import { durable, openChat } from 'althing/ai'
import { type Agents, save } from './agents.ts'
import { model, rounds } from './model.ts'
import { researchWith, search, sendMail, toolApproval } from './tools.ts'

export function openTurns(althing: Althing, agents: Agents) {
  // A sub-agent has no live output: the user sees only its result.
  const subAgent = async (workflow: WorkflowContext, prompt: string) =>
    await streamText({ ...durable(workflow, { model, tools: { search } }), ...rounds, prompt }).text
  const researchers = althing.workflows.open('research', subAgent, { concurrency: 1_000 })

  return openChat(althing, 'turn', {
    async answer({ messages, durable, workflow }) {
      const research = researchWith((topic) => workflow.child('research', researchers, topic))
      const result = streamText({
        ...durable({ model, tools: { search, sendMail, research }, toolApproval }),
        ...rounds,
        // A stopped turn, or an approval that nobody answered, leaves a call without its result.
        messages: await convertToModelMessages(messages, { ignoreIncompleteToolCalls: true }),
      })
      return result.toUIMessageStream()
    },
    // Also after Stop, a failure, or an operator's action.
    onEnd: ({ user, message, key }) => message.parts.length > 0 && save(agents, user, message, key),
    onError: (_error, { state, kind }) => `${state}: ${kind}`,
  })
}
