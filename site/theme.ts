// VitePress's default theme, with Mermaid diagrams.
/// <reference types="vite/client" />
import mermaidUrl from '@mermaid-js/tiny/dist/mermaid.tiny.js?url'
import { onContentUpdated, type Theme, useData } from 'vitepress'
import DefaultTheme from 'vitepress/theme-without-fonts'
import { watch } from 'vue'
import './theme.css'

declare const mermaid: {
  initialize(settings: object): void
  render(id: string, text: string): Promise<{ svg: string }>
}

let mermaidLoaded: Promise<unknown> | undefined
let drawings = 0

/** Mermaid is large, so only a page with a diagram loads it. Until then, the reader sees the diagram's text. */
async function drawDiagrams(isDark: boolean): Promise<void> {
  const figures = document.querySelectorAll<HTMLElement>('[data-diagram]')
  if (figures.length === 0) return
  mermaidLoaded ??= new Promise((onload, onerror) => {
    document.head.append(
      Object.assign(document.createElement('script'), { src: mermaidUrl, onload, onerror }),
    )
  })
  await mermaidLoaded
  mermaid.initialize({ startOnLoad: false, suppressErrorRendering: true, theme: isDark ? 'dark' : 'neutral' })
  for (const figure of figures) {
    figure.innerHTML = (await mermaid.render(`_diagram-${drawings++}`, figure.dataset['diagram'] ?? '')).svg
    // On a phone, a wide diagram scrolls instead of shrinking until it cannot be read.
    const { style, viewBox } = figure.firstElementChild as SVGSVGElement
    style.minWidth = `${Math.min(viewBox.baseVal.width, 560)}px`
  }
}

export default {
  extends: DefaultTheme,
  setup() {
    const { isDark } = useData()
    const draw = () => void drawDiagrams(isDark.value)
    onContentUpdated(draw)
    watch(isDark, draw)
  },
} satisfies Theme
