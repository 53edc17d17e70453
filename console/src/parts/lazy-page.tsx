import { signal } from '@preact/signals'
import type { ComponentType } from 'preact'
import { useEffect } from 'preact/hooks'
import { t } from '../text/language.ts'
import { ViewHead } from './view-head.tsx'

/** A menu item whose code the console fetches only when someone opens it. */
export function lazyPage(title: () => string, load: () => Promise<ComponentType>) {
  const loaded = signal<ComponentType | 'failed' | undefined>(undefined)
  function LazyPage() {
    useEffect(() => {
      load().then(
        (View) => (loaded.value = View),
        () => (loaded.value = 'failed'),
      )
    }, [])
    const View = loaded.value
    if (typeof View === 'function') return <View />
    return <ViewHead title={title()} about={t(View === 'failed' ? 'page.failed' : 'page.loading')} />
  }
  return { title, page: LazyPage }
}
