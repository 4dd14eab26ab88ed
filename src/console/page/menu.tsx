/** A menu of actions, shown at the position where it was opened. */
import type { JSX } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { useListener } from './listeners.ts';

export interface MenuItem {
  readonly label: string;
  readonly danger?: boolean;
  readonly run: () => void;
}

export interface ActionMenuProps {
  readonly label: string;
  readonly items: readonly MenuItem[];
  /** Position of the menu, in viewport pixels. */
  readonly position: { readonly x: number; readonly y: number };
  readonly onClose: () => void;
}

export function ActionMenu({ label, items, position, onClose }: ActionMenuProps): JSX.Element {
  const element = useRef<HTMLDivElement>(null);
  const [opener] = useState(() => document.activeElement);
  const [at, setAt] = useState(position);
  useLayoutEffect(() => {
    const box = element.current?.getBoundingClientRect();
    if (box !== undefined)
      setAt({
        x: Math.max(0, Math.min(position.x, innerWidth - box.width)),
        y: Math.max(0, Math.min(position.y, innerHeight - box.height)),
      });
    element.current?.querySelector('button')?.focus();
  }, []);
  useListener('pointerdown', ({ target }) => {
    if (!(target instanceof Node && element.current?.contains(target) === true)) onClose();
  });
  const onKeyDown = (event: KeyboardEvent): void => {
    event.stopPropagation();
    if (event.key === 'Escape' || event.key === 'Tab') {
      onClose();
      if (opener instanceof HTMLElement) opener.focus();
    }
    const buttons = [...(element.current?.querySelectorAll('button') ?? [])];
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step === undefined) return;
    event.preventDefault();
    const active = buttons.findIndex((button) => button === document.activeElement);
    buttons.at((active + step) % buttons.length)?.focus();
  };
  return (
    <div
      ref={element}
      class="menu"
      role="menu"
      aria-label={label}
      style={{ left: `${at.x}px`, top: `${at.y}px` }}
      onKeyDown={onKeyDown}
    >
      {items.map((item) => (
        <button
          key={item.label}
          type="button"
          role="menuitem"
          class={`plain ${item.danger === true ? 'danger' : ''}`}
          onClick={() => {
            // Restore the focus first, so that a dialog opened by this item returns the focus there when it closes.
            if (opener instanceof HTMLElement) opener.focus();
            onClose();
            item.run();
          }}
        >
          {item.label}
        </button>
      ))}
    </div>
  );
}

/** A button that opens a menu below itself, by a click or the down arrow. */
export function MenuButton({ label, items }: Pick<ActionMenuProps, 'label' | 'items'>): JSX.Element {
  const [position, setPosition] = useState<ActionMenuProps['position']>();
  const open = (event: Event & { readonly currentTarget: Element }): void => {
    event.preventDefault();
    const { left, bottom } = event.currentTarget.getBoundingClientRect();
    setPosition({ x: left, y: bottom });
  };
  return (
    <>
      <button
        type="button"
        aria-haspopup="menu"
        aria-label={label}
        title={label}
        onClick={open}
        onKeyDown={(event) => event.key === 'ArrowDown' && open(event)}
      >
        ⋯
      </button>
      {position !== undefined && (
        <ActionMenu label={label} items={items} position={position} onClose={() => setPosition(undefined)} />
      )}
    </>
  );
}
