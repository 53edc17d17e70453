/**
 * The page's shortcuts. They rest while the guest types, and in dialogs.
 * @param {KeyboardEvent} event
 */
export function takeKey(event) {
  const { key, target } = event
  if (!(target instanceof HTMLElement) || event.ctrlKey || event.metaKey || event.altKey) return
  if (target.closest('dialog') !== null) return
  if (key === 'Escape' && !event.isComposing) return target.blur()
  if (target.matches('input, textarea')) return
  const post = target.closest('article')
  if (key === 'j' || key === 'k') move(post, key === 'j' ? 1 : -1)
  else if (key === '/') document.getElementById('query')?.focus()
  else if (key === 'n') document.getElementById('text')?.focus()
  else if ((key === 'c' || key === 'r') && !event.repeat) {
    const action = post?.querySelector(`[data-key="${key}"]`)
    if (action instanceof HTMLElement) action.click()
  } else return
  event.preventDefault()
}

/**
 * @param {HTMLElement | null} from Without one, it starts with the first post in sight.
 * @param {number} step
 */
function move(from, step) {
  const posts = [...document.querySelectorAll('article')]
  const next = from
    ? posts[posts.indexOf(from) + step]
    : posts.find((post) => post.getBoundingClientRect().top > 0)
  next?.focus({ preventScroll: true })
  next?.scrollIntoView({ block: 'nearest' })
}
