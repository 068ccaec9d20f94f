import {match} from '../router'
import {cluster} from './cluster'
import {clusters} from './clusters'
import {laterScreens} from './later'
import {now} from './now'
import {run} from './run'
import {runs} from './runs'
import type {Screen} from './screen'
import {start} from './start'

/** All screens, in the order of the navigation. To add a screen, create its file and list the screen here. */
export const screens: Screen[] = [now, runs, run, start, clusters, cluster, ...laterScreens]

export function screenFor(path: string): {screen: Screen; named: Record<string, string>} | undefined {
  for (const screen of screens) {
    const named = match(screen.path, path)
    if (named) return {screen, named}
  }
  return undefined
}
