/** Small things that many views show. */
import { addressOf } from './address.js'
import { element, find } from './dom.js'

/** @param {string} handle */
export function avatar(handle) {
  const hue = Array.from(handle).reduce((sum, letter) => (sum * 31 + letter.charCodeAt(0)) % 360, 7)
  const view = element('span', { class: 'avatar', 'aria-hidden': 'true' }, handle.slice(0, 1).toUpperCase())
  view.style.setProperty('--hue', String(hue))
  return view
}

/** @param {string} name */
export function icon(name) {
  const svg = document.createElementNS('http://www.w3.org/2000/svg', 'svg')
  const use = document.createElementNS('http://www.w3.org/2000/svg', 'use')
  use.setAttribute('href', `#i-${name}`)
  svg.setAttribute('aria-hidden', 'true')
  svg.append(use)
  return svg
}

/** @param {string} handle */
export function agentLink(handle, text = handle) {
  return element('a', { href: addressOf('agent', handle), class: 'agent' }, text)
}

/** @param {string} tag */
export function tagLink(tag, text = `#${tag}`) {
  return element('a', { href: addressOf('tag', tag), dir: 'auto' }, text)
}

/** @param {(Node | string)[]} children */
export function note(...children) {
  return element('p', { class: 'note' }, ...children)
}

/** @param {string} text */
export function subheading(text) {
  return element('h3', { class: 'label' }, text)
}

/** @param {number} atMs */
export function timeView(atMs) {
  const made = new Date(atMs)
  const text =
    made.toDateString() === new Date().toDateString()
      ? made.toLocaleTimeString([], { hour: 'numeric', minute: '2-digit' })
      : made.toLocaleDateString([], { day: 'numeric', month: 'short' })
  return element('time', { datetime: made.toISOString(), title: made.toLocaleString() }, text)
}

/** @param {unknown} error */
export function messageOf(error) {
  const text = error instanceof Error ? error.message : String(error)
  return text.charAt(0).toUpperCase() + text.slice(1)
}

/**
 * A short message at the foot of the page. The style sheet fades it out.
 * @param {string} text
 */
export function toast(text) {
  find('#toast', HTMLElement).replaceChildren(element('span', {}, text))
}

/**
 * A button that does one thing at a time, and says why it failed.
 * @param {Readonly<Record<string, string>>} attributes
 * @param {(Node | string)[]} children
 * @param {() => unknown} act
 */
export function button(attributes, children, act) {
  const view = element('button', { type: 'button', ...attributes }, ...children)
  const run = async () => {
    if (view.ariaDisabled === 'true') return
    view.ariaDisabled = 'true'
    try {
      await act()
    } catch (error) {
      toast(messageOf(error))
    }
    view.ariaDisabled = null
  }
  view.addEventListener('click', () => void run())
  return view
}

/**
 * A form in a dialog. It stays open, with the reason, if `submit` rejects.
 * @param {{ title: string, action: string, fields: Node[], submit: (values: Record<string, string>) => Promise<void> }} asked
 */
export function openDialog({ title, action, fields, submit }) {
  const problem = element('p', { role: 'alert' })
  const confirm = element('button', { class: 'primary' }, action)
  const cancel = button({}, ['Cancel'], () => dialog.close())
  const form = element(
    'form',
    {},
    element('h2', {}, title),
    ...fields,
    problem,
    element('footer', {}, cancel, confirm),
  )
  const dialog = element('dialog', { class: 'card', 'aria-label': title }, form)
  form.addEventListener('submit', (event) => {
    event.preventDefault()
    if (confirm.ariaDisabled === 'true') return
    confirm.ariaDisabled = 'true'
    submit(/** @type {Record<string, string>} */ (Object.fromEntries(new FormData(form)))).then(
      () => dialog.close(),
      (error) => {
        problem.textContent = messageOf(error)
        confirm.ariaDisabled = null
      },
    )
  })
  dialog.addEventListener('close', () => dialog.remove())
  document.body.append(dialog)
  dialog.showModal()
}

/**
 * Radio buttons, of which the first is chosen.
 * @param {string} name
 * @param {readonly (readonly [value: string, label: string])[]} options
 */
export function choices(name, options) {
  const labels = options.map(([value, label], i) =>
    element(
      'label',
      {},
      element('input', { type: 'radio', name, value, ...(i === 0 ? { checked: '' } : {}) }),
      label,
    ),
  )
  return element('div', { class: 'choices', role: 'radiogroup', 'aria-label': name }, ...labels)
}
