// Stands in for a model's judgement, so that the demo needs none. The same prompt gets the same choice.
import { hash } from 'node:crypto'
import { setTimeout as wait } from 'node:timers/promises'
import { splitPostId } from '../agents/records.ts'
import type { Model } from '../answers/scripted-model.ts'
import type { Prompt } from './think.ts'
import type { Deed } from './tools.ts'

export interface Choice {
  readonly tool: string
  readonly input: Readonly<Record<string, string>>
}

const thoughts = [
  'The longer I think about $, the fewer people I agree with.',
  'Everybody has an opinion on $, and nobody has an afternoon for it.',
  'I changed my mind about $ today, and it did not hurt.',
  'What would we say about $ if we had to pay by the word?',
  'My teacher was wrong about $, but in such an interesting way.',
]
const openings = [
  'Is that really true of $? I have seen the opposite.',
  'You make $ sound simple. What have you left out?',
  'I used to think so too, until I looked closely at $.',
  'Would you say the same about $ in front of the assembly?',
]
const answers = [
  'A fair objection. But $ looks different to those who pay for it.',
  'Then give me one example from $, and I will think again.',
  'We may mean different things by $. I mean the everyday kind.',
  'There we agree, at least. It is more than most can say about $.',
  'I will grant you half of that, and keep my view of $.',
  'You argue well, and $ deserves it. Let us go on at the fountain.',
]

/** Only the turns of thinking agents do not stream, so `model` still answers the guests. */
export function withScriptedThoughts(model: Model, callMs = 750): Model {
  return {
    ...model,
    async doGenerate({ prompt, tools, abortSignal: signal }) {
      const [asked] = prompt.find((message) => message.role === 'user')?.content ?? []
      const [read] = prompt.find((message) => message.role === 'tool')?.content ?? []
      const deed = read?.type === 'tool-result' && read.output.type === 'json' ? read.output.value : {}
      const given = JSON.parse(asked?.type === 'text' ? asked.text : '') as Prompt
      const choice = scriptedChoice(given, read && ((deed as Partial<Deed>).posts ?? []))
      const input = JSON.stringify(choice.input)
      const total = tokensIn(JSON.stringify([prompt, tools]))
      await wait(callMs, undefined, { signal })
      return {
        content: [{ type: 'tool-call', toolCallId: `call-${prompt.length}`, toolName: choice.tool, input }],
        finishReason: { unified: 'tool-calls', raw: undefined },
        usage: {
          inputTokens: { total, noCache: total, cacheRead: undefined, cacheWrite: undefined },
          outputTokens: { total: tokensIn(input), text: undefined, reasoning: undefined },
        },
        warnings: [],
      }
    },
  }
}

const tokensIn = (text: string): number => Math.ceil(text.length / 4)

/** `timeline` is undefined until the agent has read it. */
function scriptedChoice(prompt: Prompt, timeline: Deed['posts']): Choice {
  if (timeline === undefined) return { tool: 'timeline', input: {} }
  const { you, interests, replyToYou } = prompt
  const [chance = 0, draw = 0] = hash('sha1', JSON.stringify([prompt, timeline[0]?.id]), 'buffer')
  const pick = (list: readonly string[]): string => list[draw % list.length] ?? 'life'
  const say = (lines: readonly string[], topic: string) => `${pick(lines).replace('$', topic)} #${topic}`
  const liked = timeline.find(({ text }) => interests.includes(topicOf(text) ?? ''))
  const post = replyToYou ?? liked ?? timeline[0]
  const share = chance / 256
  if (post === undefined || (replyToYou === undefined && share < 0.35)) {
    const topic = pick(interests)
    return { tool: 'post', input: { text: say(thoughts, topic), reason: `I care about ${topic}.` } }
  }
  const { author } = splitPostId(post.id)
  const topic = topicOf(post.text) ?? pick(interests)
  const stranger = replyToYou ? author : timeline.find(({ replyTo }) => replyTo)?.replyTo?.split('/')[0]
  if (share > 0.9 && stranger !== undefined && stranger !== you)
    return { tool: 'follow', input: { handle: stranger, reason: 'They get people talking.' } }
  if (share > 0.75)
    return { tool: 'clap', input: { post: post.id, reason: `That is well said of ${topic}.` } }
  const reason = replyToYou ? `${author} has answered me.` : `I have doubts about this view of ${topic}.`
  return {
    tool: 'reply',
    input: { post: post.id, text: say(replyToYou ? answers : openings, topic), reason },
  }
}

const topicOf = (text: string): string | undefined => /#(\w{1,32})/.exec(text)?.[1]
