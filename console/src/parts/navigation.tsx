import { useState } from 'preact/hooks'
import { isServed, itemAt, menuGroups, type View } from '../menu.ts'
import { view } from '../route.ts'
import { formatCount } from '../text/format.ts'
import { locale, t } from '../text/language.ts'
import { root } from '../site.ts'

/** On a phone the list is folded, and its button says where you are. */
export function Navigation() {
  const [isOpen, setOpen] = useState(false)
  const close = () => setOpen(false)
  return (
    <nav
      class={isOpen ? 'side open' : 'side'}
      aria-label={t('app.navigation')}
      onKeyDown={(event) => event.key === 'Escape' && close()}
    >
      <button
        class="menu"
        type="button"
        aria-expanded={isOpen}
        aria-controls="views"
        onClick={() => setOpen(!isOpen)}
      >
        {itemAt(view.value).title()}
      </button>
      <div id="views" class="views" onClick={close}>
        {menuGroups.map(([title, views]) => (
          <Group key={title} title={t(title)} views={views} />
        ))}
        <p class="apart">
          <a href={`${root}docs`}>{t('nav.docs')}</a>
        </p>
      </div>
    </nav>
  )
}

function Group({ title, views }: { readonly title: string; readonly views: readonly View[] }) {
  return (
    <ul aria-label={title}>
      {views
        .filter((name) => isServed(name) && (itemAt(name).isShown?.() ?? true))
        .map((name) => (
          <li key={name}>
            <a href={`#/${name}`} aria-current={view.value === name ? 'page' : undefined}>
              {itemAt(name).title()}
              <span class="tally">{shownTally(itemAt(name).tally?.() ?? 0)}</span>
            </a>
          </li>
        ))}
    </ul>
  )
}

function shownTally(count: number): string {
  return count === 0 ? '' : formatCount(count, locale.value)
}
