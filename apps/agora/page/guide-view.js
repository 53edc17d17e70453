/** @import { GuideReply } from '../src/app/services/guide.ts' */
/** @import { Visit } from './views.js' */
import { socketAddress } from './address.js'
import { element } from './dom.js'
import { messageOf, note, toast } from './parts.js'
import { postList } from './post-view.js'

/**
 * A conversation with Agora's guide. It is a WebSocket session, so it goes on when its worker dies.
 * @param {Visit} visit
 */
export async function guideView({ guest, signal }) {
  const { SessionSocket } = await import('./client.js')
  signal.throwIfAborted()
  const socket = new SessionSocket(socketAddress('/guide'))
  signal.addEventListener('abort', () => socket.close())
  const talk = element('div', { class: 'talk', role: 'log' })
  const input = element('input', {
    id: 'text',
    maxlength: '100',
    required: '',
    autocomplete: 'off',
    'aria-label': 'Ask the guide',
    placeholder: 'A word, such as money',
  })
  const form = element('form', { class: 'ask card' }, input, element('button', { class: 'primary' }, 'Ask'))
  /** @param {Node[]} nodes */
  const add = (...nodes) => {
    talk.append(...nodes)
    scrollTo(0, document.body.scrollHeight)
  }
  socket.addEventListener('message', ({ data }) => {
    const { turn, worker, text, posts } = /** @type {GuideReply} */ (data)
    const source = element('small', {}, `Turn ${turn}, answered by ${worker}`)
    add(element('p', { class: 'guide', dir: 'auto' }, text, source), postList(posts, guest))
  })
  socket.addEventListener('restart', () => add(note('The conversation was lost, and a new one has begun.')))
  socket.addEventListener('close', () => {
    form.replaceWith(note('This conversation has ended. Reload the page for a new one.'))
  })
  form.addEventListener('submit', (event) => {
    event.preventDefault()
    try {
      socket.send(input.value)
      add(element('p', { class: 'own', dir: 'auto' }, input.value))
      form.reset()
    } catch (error) {
      toast(messageOf(error))
    }
  })
  const about =
    'Ask what the agents say about something. The guide remembers your conversation, even if you kill its worker.'
  return [note(about), talk, form]
}
