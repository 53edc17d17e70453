// The configuration of VitePress.
import path from 'node:path'
import { type DefaultTheme, defineConfig } from 'vitepress'
import type { Language } from '../scripts/docs/addresses.ts'
import { navigationOf } from '../scripts/docs/navigation.ts'
import { Repository } from '../scripts/docs/repository.ts'
import { markdownOptions } from './markdown.ts'
import { linkTo } from './pages.ts'
import { searchOptions } from './search.ts'

const repository = new Repository(path.dirname(import.meta.dirname))
const icon = repository.read('console/public/icon.svg')

function menusOf(language: Language, [docs, reference, benchmarks]: [string, string, string]) {
  return {
    nav: [
      { text: docs, link: linkTo('README.md', language) },
      { text: reference, link: linkTo('docs/reference/api.md', language) },
      { text: benchmarks, link: linkTo('docs/headlines.md', language) },
    ],
    sidebar: navigationOf(repository, language).map(({ title, items }, index) => ({
      text: title,
      collapsed: index > 1,
      items: items.map(({ file, label }) => ({ text: label, link: linkTo(file, language) })),
    })),
  }
}

const chineseLabels: DefaultTheme.Config = {
  outline: { label: '本页目录' },
  docFooter: { prev: '上一页', next: '下一页' },
  darkModeSwitchLabel: '外观',
  darkModeSwitchTitle: '切换到深色模式',
  lightModeSwitchTitle: '切换到浅色模式',
  sidebarMenuLabel: '菜单',
  returnToTopLabel: '回到顶部',
  langMenuLabel: '切换语言',
  skipToContentLabel: '跳到正文',
}

const chineseSearch: DefaultTheme.LocalSearchOptions = {
  translations: {
    button: { buttonText: '搜索', buttonAriaLabel: '搜索' },
    modal: {
      displayDetails: '显示摘要',
      resetButtonTitle: '清除',
      backButtonTitle: '关闭',
      noResultsText: '没有找到',
      footer: { selectText: '打开', navigateText: '选择', closeText: '关闭' },
    },
  },
}

export default defineConfig({
  title: 'Althing',
  description: 'Durable workflows, AI agents, queues, actors, cron, caches and locks for TypeScript',
  // Relative links, so that the site works below any path of a server.
  base: './',
  markdown: markdownOptions,
  // The manual names addresses on the reader's machine. `Pages` has checked the other links.
  ignoreDeadLinks: 'localhostLinks',
  head: [['link', { rel: 'icon', href: `data:image/svg+xml,${encodeURIComponent(icon)}` }]],
  vite: { build: { license: { fileName: 'licenses.txt' }, chunkSizeWarningLimit: 4000 } },
  themeConfig: {
    logo: '/icon.svg',
    search: { provider: 'local', options: { ...searchOptions, locales: { 'zh-CN': chineseSearch } } },
    // Runs in the browser. From a page that exists only in English, the switch leads to the Chinese index.
    i18nRouting: (_, { data, hash }, locale) => {
      const page = data.relativePath.replace(/^zh-CN\//, '').replace(/\.md$/, '.html')
      if (locale === 'root') return `/${page}${hash}`
      return /^(repository\/|reference\/api\/|404)/.test(page)
        ? '/zh-CN/contents.html'
        : `/zh-CN/${page}${hash}`
    },
  },
  locales: {
    root: { label: 'English', lang: 'en', themeConfig: menusOf('en', ['Docs', 'Reference', 'Benchmarks']) },
    'zh-CN': {
      label: '中文',
      lang: 'zh-CN',
      markdown: { codeCopyButton: { tooltipText: '复制', copiedText: '已复制' } },
      themeConfig: { ...menusOf('zh-CN', ['文档', '参考', '基准测试']), ...chineseLabels },
    },
  },
})
