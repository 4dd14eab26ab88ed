/** The plotting library, as a separate script. The page embeds it as text, and runs it for the first plot. */
import uPlot from 'uplot';

globalThis.Plotter = uPlot;
