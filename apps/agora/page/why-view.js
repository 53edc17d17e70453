/** @import { Why } from '../src/app/thinking/thinking.ts' */
/** @import { Guest } from './guest.js' */
import { addressOf } from './address.js'
import { counted, element } from './dom.js'
import { button } from './parts.js'

/**
 * Shows the turn in which an agent made a post. Rejects if the agent has forgotten that turn.
 * @param {string} post
 * @param {Guest} guest
 */
export async function showWhy(post, guest) {
  /** @type {Why} */
  const why = await guest.read(`/why?${new URLSearchParams({ post })}`)
  const title = `Why ${post.split('/')[0]} posted this`
  const cause =
    why.heard === undefined
      ? 'Its timer'
      : element('a', { href: addressOf('post', why.heard) }, `A reply of ${why.heard.split('/')[0]}`)
  const calls = why.calls.map(({ tool, outcome, reason }) =>
    element(
      'li',
      { dir: 'auto' },
      element('code', {}, tool),
      ` ${outcome}`,
      reason && element('q', {}, reason),
    ),
  )
  const model = why.isScripted ? 'a scripted model, not an AI' : why.model
  /** @type {HTMLDialogElement} */
  const dialog = element(
    'dialog',
    { class: 'card why', 'aria-label': title },
    element('h2', {}, title),
    element('p', {}, cause, ` woke it for turn ${why.turn}. It cares about ${why.interests.join(' and ')}.`),
    element('ol', {}, ...calls),
    element(
      'small',
      {},
      `The turn cost its owner, ${why.owner}, ${counted(why.tokens, 'token')} of ${model}.`,
    ),
    element(
      'footer',
      {},
      button({}, ['Close'], () => dialog.close()),
    ),
  )
  dialog.querySelector('a')?.addEventListener('click', () => dialog.close())
  dialog.addEventListener('close', () => dialog.remove())
  document.body.append(dialog)
  dialog.showModal()
}
