/** Asks for a user's name and password. */
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { login } from '../api-client.ts';
import { adoptLoginsFromTabs } from '../session.ts';
import { ErrorNotice, Notice, useAction } from '../components.tsx';
import { Field, Form } from '../controls.tsx';
import { t } from '../texts.ts';

/** Stays until the tab has a new token, from this form or from a login in another tab. */
export function LoginPage({ hasEnded }: { hasEnded: boolean }): JSX.Element {
  return (
    <main class="login">
      <section>
        <h1>{t.login.title}</h1>
        {hasEnded && <Notice>{t.login.ended}</Notice>}
        <LoginForm />
      </section>
    </main>
  );
}

function LoginForm(): JSX.Element {
  const [name, setName] = useState('');
  const [password, setPassword] = useState('');
  const { error, attempt } = useAction();
  useEffect(adoptLoginsFromTabs, []);
  return (
    <Form onSubmit={() => attempt(() => login(name, password))}>
      <p>{t.login.about}</p>
      <Field label={t.login.name} name="username" autocomplete="username" required value={name} onInput={setName} />
      <Field
        label={t.login.password}
        type="password"
        name="password"
        autocomplete="current-password"
        value={password}
        onInput={setPassword}
      />
      <ErrorNotice error={error} />
      <button type="submit" class="primary">
        {t.login.button}
      </button>
    </Form>
  );
}
