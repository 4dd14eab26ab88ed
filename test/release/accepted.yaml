# Accepted differences from the last release. An entry covers each reported line that contains one of its texts.
