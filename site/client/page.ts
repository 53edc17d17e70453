// What a page does in the browser. Reading and following links work without it.
import { find, findAll } from './find.ts'
import { SearchDialog } from './search-dialog.ts'
import { TypeTip } from './type-tip.ts'

function startMenu(): void {
  const button = find('button.menu')
  const sidebar = find('.sidebar')
  const centre = () => {
    const current = sidebar.querySelector<HTMLElement>('[aria-current]')
    if (current !== null && current.offsetTop > sidebar.clientHeight - 80)
      sidebar.scrollTop = current.offsetTop - sidebar.clientHeight / 2
  }
  const isOpen = () => button.ariaExpanded === 'true'
  const show = (open: boolean) => {
    button.ariaExpanded = String(open)
    document.body.classList.toggle('menu-open', open)
    centre()
  }
  centre()
  button.addEventListener('click', () => show(!isOpen()))
  addEventListener('keydown', ({ key }) => {
    if (key !== 'Escape' || !isOpen()) return
    show(false)
    button.focus()
  })
}

function startOutline(): void {
  const outline = document.querySelector<HTMLDetailsElement>('.outline')
  if (outline === null) return
  const beside = matchMedia('(min-width: 1200px)')
  const fold = () => (outline.open = beside.matches)
  fold()
  beside.addEventListener('change', fold)
  find('.outline nav').addEventListener('click', fold)
  const links = findAll<HTMLAnchorElement>('a', outline)
  const topOf = ({ hash }: HTMLAnchorElement) =>
    document.getElementById(decodeURIComponent(hash.slice(1)))?.getBoundingClientRect().top ?? Infinity
  const follow = () => {
    const isAtEnd = scrollY > 0 && scrollY + innerHeight >= document.documentElement.scrollHeight - 2
    const current = isAtEnd ? links.at(-1) : links.findLast((link) => topOf(link) < 140)
    for (const link of links) link.ariaCurrent = link === current ? 'location' : null
  }
  follow()
  addEventListener('scroll', follow, { passive: true })
}

async function copy(button: HTMLElement): Promise<void> {
  const code = button.parentElement?.querySelector('code')
  if (!code) return
  try {
    await navigator.clipboard.writeText(code.textContent)
  } catch {
    // Without HTTPS there is no clipboard. Selected code is one key away from it.
    getSelection()?.selectAllChildren(code)
    return
  }
  if (button.classList.contains('done')) return
  const label = button.textContent
  button.textContent = button.dataset['copied'] ?? label
  button.classList.add('done')
  setTimeout(() => {
    button.textContent = label
    button.classList.remove('done')
  }, 1500)
}

startMenu()
startOutline()
new SearchDialog().start()
new TypeTip().start()
for (const button of findAll('.copy')) button.addEventListener('click', () => void copy(button))
// The other language opens at the same section.
const language = find<HTMLAnchorElement>('a.language')
language.addEventListener('click', () => (language.hash = location.hash))
