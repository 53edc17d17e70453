import { computed, signal } from '@preact/signals'

/** The view is the fragment of the address: a reload, a bookmark and the back button work, and any server can serve it. */
export const view = signal('overview')
/** What the view shows one of, as `#/config/orders` does. Empty: all. */
export const subject = signal('')

export function viewOf(fragment: string): string {
  const [name] = fragment.replace(/^#\/?/, '').split('/', 1)
  return name || 'overview'
}

function subjectOf(fragment: string): string {
  const [, ...rest] = fragment.replace(/^#\/?/, '').split('/')
  try {
    return decodeURIComponent(rest.join('/'))
  } catch {
    return ''
  }
}

type Search = Readonly<Record<string, string>>

/** The search that stands in the address as its subject, so that a link can lead to one. */
export const search = computed((): Search => Object.fromEntries(new URLSearchParams(subject.value)))

export function addressOfSearch(of: string, asked: Search): string {
  const given = Object.entries(asked).filter(([, value]) => value !== '')
  return `#/${of}/${encodeURIComponent(String(new URLSearchParams(given)))}`
}

/** Takes the place of the address: typing leaves no trail behind the back button, and keeps the focus. */
export function changeSearch(change: Search): void {
  history.replaceState(null, '', addressOfSearch(view.value, { ...search.value, ...change }))
  follow()
}

function follow(): void {
  view.value = viewOf(location.hash)
  subject.value = subjectOf(location.hash)
}

export function startRoute(): void {
  follow()
  addEventListener('hashchange', () => {
    follow()
    document.querySelector<HTMLElement>('#main')?.focus({ preventScroll: true })
    scrollTo(0, 0)
  })
}
