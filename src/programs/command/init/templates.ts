// The templates of `althing init`, with the folder and the packages of each.
import type { Framework } from './frameworks.ts'

export const templates = ['shop', 'agents', 'next'] as const

export type Template = (typeof templates)[number]

interface Contents {
  /** Below apps/starter. */
  readonly folder: string
  /** Set if the template is written for one framework. */
  readonly framework?: Framework | 'next'
  /** Files to copy besides the README and the sources. */
  readonly assets?: readonly string[]
  readonly dependencies?: Readonly<Record<string, string>>
  readonly devDependencies?: Readonly<Record<string, string>>
  /** Scripts that replace the default ones in package.json. */
  readonly scripts?: Readonly<Record<string, string>>
  /** The commands to run after the install. Default: the tests, and then the service. */
  readonly commands?: readonly string[]
}

const aiSdk = { '@ai-sdk/openai-compatible': '3.0.112', ai: '7.1.30', zod: '4.7.4' }

export const contentsOf: Readonly<Record<Template, Contents>> = {
  shop: { folder: '.' },
  agents: {
    folder: 'agents',
    framework: 'hono',
    assets: ['chat.html'],
    dependencies: { ...aiSdk, '@ai-sdk/mcp': '2.0.126', '@modelcontextprotocol/server': '2.6.0' },
  },
  next: {
    folder: 'next',
    framework: 'next',
    assets: ['next.config.mjs', 'tsconfig.json', 'vercel.json'],
    dependencies: {
      ...aiSdk,
      '@ai-sdk/react': '4.0.192',
      next: '16.5.3',
      react: '19.3.1',
      'react-dom': '19.3.1',
    },
    devDependencies: { '@electric-sql/pglite': '0.6.4', '@types/react': '19.3.4', typescript: '5.9.3' },
    scripts: {
      dev: 'next dev --hostname 127.0.0.1',
      build: 'next build',
      start: 'next start',
      lint: 'oxlint src',
      test: 'oxlint src && tsc',
    },
    commands: ['npm run dev'],
  },
}
