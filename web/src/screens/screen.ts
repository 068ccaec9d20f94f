import type {ComponentType} from 'preact'

/** Screen is one view of the page. */
export interface Screen {
  /** The URL pattern, such as /runs/:id. The view receives the named segments. */
  path: string
  title: string
  /** True if the screen appears in the navigation. */
  listed?: boolean
  /** The navigation hides the screen from users without this permission. */
  needs?: 'start' | 'audit'
  view: ComponentType<{named: Record<string, string>}>
}
