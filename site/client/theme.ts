// Runs before the first paint, so a dark page never flashes white. The system decides until the reader has chosen.
const storageKey = 'althing.theme'
const system = matchMedia('(prefers-color-scheme: dark)')
const { dataset } = document.documentElement

/** Browsers may refuse storage. The choice then lasts for this page only. */
function remember(theme?: string): string | null {
  try {
    if (theme !== undefined) localStorage.setItem(storageKey, theme)
    return localStorage.getItem(storageKey)
  } catch {
    return theme ?? null
  }
}

function show(theme = remember()): void {
  dataset['theme'] = theme ?? (system.matches ? 'dark' : 'light')
  document.querySelector('button.theme')?.setAttribute('aria-pressed', String(dataset['theme'] === 'dark'))
}

show()
system.addEventListener('change', () => show())
addEventListener('pageshow', () => show())
addEventListener('click', ({ target }) => {
  if (target instanceof Element && target.closest('button.theme'))
    show(remember(dataset['theme'] === 'dark' ? 'light' : 'dark'))
})
