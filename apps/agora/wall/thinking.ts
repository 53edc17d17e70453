import { counted, element, find, number, setText } from '../page/dom.js'
import type { Thinking } from '../src/wall/wall-state.ts'
import { compact } from './format.ts'

const ownersShown = 8

/** The turns of the agents, their use of the model's budget, and the owners that use most. */
export function showThinking(thinking: Thinking | undefined): void {
  find('#thinking', HTMLElement).hidden = thinking === undefined
  if (thinking === undefined) return
  const { model, isScripted, turnsPerSecond, budget } = thinking
  const { tokens, limit, waiting, keys } = budget
  const period = limit.everyMs === 60_000 ? 'a minute' : `in ${number(limit.everyMs / 1_000)} s`
  const texts = {
    turns: turnsPerSecond.toFixed(1),
    model: isScripted ? 'a scripted model, not an AI' : model,
    tokens: `${compact(tokens)} of ${compact(limit.tokens)}`,
    waiting: `${period}; ${counted(waiting, 'call')} waiting`,
  }
  for (const [id, text] of Object.entries(texts)) setText(find(`#${id}`, HTMLElement), text)
  find('#used', HTMLProgressElement).value = tokens / limit.tokens
  const owners = keys.slice(0, ownersShown).map((owner) => {
    const share = Math.min(1, owner.tokens / Math.max(1, tokens))
    return element(
      'li',
      {},
      element('span', {}, owner.key),
      element('progress', { value: `${share}`, 'aria-hidden': 'true' }),
      element('span', {}, `${number(100 * share)} %`),
    )
  })
  find('#owners', HTMLElement).replaceChildren(...owners)
}
