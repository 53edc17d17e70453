import { expect, test } from 'vitest'
import { effort } from '../levels/level.ts'
import { checkConversations } from './conversations.ts'

/**
 * A known limit of a chat without `loadMessages`: a stale page brings back an answer that another page has regenerated.
 * Althing no longer knows the result of its tool call, and says that the call may have taken effect.
 */
const isKnown = (difference: string) => /^74: [^]*the prompt of message \d was the saved one/.test(difference)

test.each([
  ['simulated', effort(16, 400)],
  ['real', effort(6, 200)],
] as const)(
  'in generated conversations with a %s clock, the history, the pages and the prompts agree',
  async (clock, count) => {
    const { conversations, differences } = await checkConversations(1, count, clock)
    expect([conversations, differences.filter((each) => !isKnown(each))]).toEqual([count, []])
  },
)
